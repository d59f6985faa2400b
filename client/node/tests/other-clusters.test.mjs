import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from 'millstream-client';
import { startNode } from 'millstream-client/testing';
import { all, gate, scenario, until } from './support.mjs';

process.env.MILLSTREAM_NODE = `${process.env.PROGRAMS}/millstream-node`;

test('no call reaches an unrelated cluster among the endpoints', async (t) => {
  const [own, other] = [await startNode(), await startNode()];
  const client = new Client({ endpoints: [own.endpoints, other.endpoints], timeoutMs: 2000 });
  const stranger = new Client({ endpoints: other.endpoints });
  t.after(async () => {
    await Promise.all([client.close(), stranger.close()]);
    await Promise.all([own.stop(), other.stop()]);
  });
  await stranger.declareQueue('s', 'g');
  await client.append('s', { n: 0 }, { key: '0' });
  const printed = t.mock.method(console, 'error', () => {});
  const controller = new AbortController();
  const tail = client.tail('s', { after: '0-0', signal: controller.signal });
  await tail.next();
  await own.stop();

  const refusal = { name: 'UnavailableError', message: new RegExp(`${other.endpoints}: this node belongs to another cluster`) };
  await assert.rejects(all(client.range('s')), refusal);
  await assert.rejects(client.append('s', { n: 1 }), refusal);
  await assert.rejects(client.append('s', { n: 2 }, { key: '2' }), refusal);
  await assert.rejects(client.consume('s', 'g', () => {}, { onError() {} }), refusal);
  assert.deepEqual(await all(stranger.range('s')), []);

  const waiting = tail.next();
  await until(() => printed.mock.calls.some((call) => refusal.message.test(call.arguments.join(' '))));
  controller.abort();
  await assert.rejects(waiting, { name: 'AbortError' });
});

scenario('a worker learns its cluster without an error', async ({ connect, policy, fill, consume }) => {
  await policy({});
  await fill(1);
  const handled = gate();
  const worker = consume(() => handled.open(), {}, connect());
  await handled;
  await worker.stop();
  assert.deepEqual(worker.errors, []);
});
