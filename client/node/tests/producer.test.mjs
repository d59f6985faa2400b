import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { ClosedError, InvalidArgumentError, QueueFullError } from 'millstream-client';
import { Transport } from './node_modules/millstream-client/dist/transport.js';
import { all, cli, numbered, scenario, upTo } from './support.mjs';

// Only the server refuses this.
const LONG_NAME = { ['x'.repeat(70_000)]: 1 };

scenario('a producer keeps the order, and close waits for its entries', async ({ client, stream }) => {
  const producer = client.producer(stream);
  const ids = numbered(2500).map((fields) => producer.append(fields));
  await producer.close();
  assert.deepEqual((await all(client.range(stream))).map(({ id }) => id), await Promise.all(ids));
  await assert.rejects(producer.append({ n: 0 }), ClosedError);
});

scenario('closing the client stores what its producers have queued', async ({ connect, stream, other, numbers }) => {
  const closing = connect();
  const [first, second, idle] = [stream, other, stream].map((name) => closing.producer(name));
  for (const fields of numbered(2500)) first.append(fields);
  second.append({ n: 7 });
  await Promise.all([closing.close(), assert.rejects(idle.append({ n: 0 }), ClosedError)]);
  assert.deepEqual([await numbers(), await numbers(other)], [upTo(2500), [7]]);
});

scenario('closing the client fails if a queued entry is refused', async ({ connect, stream, numbers }) => {
  const closing = connect();
  const producer = closing.producer(stream);
  for (const fields of [LONG_NAME, { n: 0 }]) producer.append(fields).catch(() => {});
  await assert.rejects(closing.close(), InvalidArgumentError);
  assert.deepEqual(await numbers(), [0]);
});

scenario('large entries are split into batches, and their buffer can be reused', async ({ client, stream }) => {
  const [producer, data] = [client.producer(stream), Buffer.alloc(400_000)];
  await Promise.all(upTo(12).map((n) => producer.append({ data: data.fill(n) })));
  assert.deepEqual((await all(client.range(stream))).map((entry) => entry.buffer('data')[0]), upTo(12));
});

scenario('a producer stores values of any length unchanged, and keeps their keys apart', async ({ client, stream }) => {
  const producer = client.producer(stream);
  // Around these sizes, the length of a value or of a message around it takes another byte.
  const lengths = [0, 60, 16_320].flatMap((first) => upTo(70).map((n) => first + n)).concat((1 << 20) - 50);
  const entries = lengths.map((length) => [['Zoë 🌊', 'x'.repeat(length)], ['', Buffer.of(0, 255)], ['n', 2.5]]);
  const ids = await Promise.all(entries.map((fields) => producer.append(fields)));
  const expected = entries.map((fields) => fields.map((pair) => pair.map((part) => Buffer.from(part === 2.5 ? '2.5' : part))));
  assert.deepEqual((await all(client.range(stream))).map(({ raw }) => raw), expected);
  const keys = [['a', 'ü'], ['a', 'b'], ['ü', 'a'], ['a', 'ü']].map(([producer, key]) => ({ idempotency: { producer, key } }));
  const keyed = await Promise.all(keys.map((options) => producer.append({ n: 0 }, options)));
  assert.deepEqual([new Set([...ids, ...keyed]).size, keyed[3]], [ids.length + 3, keyed[0]]);
  assert.equal(await client.append(stream, { n: 0 }, keys[2]), keyed[2]);
});

scenario('a batch has almost 1 MiB', async ({ t, client, stream }) => {
  const { mock } = t.mock.method(Transport.prototype, 'unary');
  const manyFields = upTo(100).map((n) => [`${n}`, 'x'.repeat(200)]);
  for (const fields of [{ body: 'x'.repeat(65_536) }, manyFields]) {
    await client.producer(stream).appendAll(Array(60).fill(fields));
    const largest = Math.max(...mock.calls.map((call) => call.arguments[2].length));
    assert.ok(850_000 < largest && largest < (1 << 20) - 5, `${largest}`);
    mock.resetCalls();
  }
});

scenario('a refused entry fails alone', async ({ client, stream, numbers }) => {
  const producer = client.producer(stream);
  const results = await Promise.allSettled([{ n: 0 }, LONG_NAME, { n: 1 }, { n: 2 }].map((fields) => producer.append(fields)));
  assert.deepEqual(results.map(({ reason }) => reason?.name), [undefined, 'InvalidArgumentError', undefined, undefined]);
  assert.deepEqual(await numbers(), [0, 1, 2]);
  await cli('append', stream, '--id', '18446744073709551615-18446744073709551615', 'n=0');
  await assert.rejects(producer.append({ n: 3 }), { name: 'RefusedError', reason: 'ID_EXHAUSTED' });
});

scenario('the status 413 of a proxy is a final error', async ({ t, connect, stream }) => {
  const mock = createServer((_, response) => response.writeHead(413).end('<html>Request Entity Too Large</html>'));
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  t.after(() => mock.close());
  const producer = connect({ endpoints: `127.0.0.1:${mock.address().port}`, tls: undefined }).producer(stream);
  await assert.rejects(producer.append({ n: 0 }), /InvalidArgumentError.*proxy.*413/);
});

for (const limit of ['maxEntries', 'maxBytes']) {
  scenario(`at ${limit}, append fails and appendAll waits`, async ({ client, stream, numbers }) => {
    const producer = client.producer(stream, { [limit]: 1 });
    const first = producer.append({ n: 9 });
    await assert.rejects(producer.append({ n: 8 }), QueueFullError);
    assert.equal(await producer.appendAll(numbered(3)), 3);
    await first;
    assert.deepEqual(await numbers(), [9, 0, 1, 2]);
  });
}

scenario('many small fields count little more than their size against maxBytes', async ({ client, stream }) => {
  const fields = Object.fromEntries(Array.from({ length: 10 }, (_, n) => [`name${n}`, '0123456789']));
  const producer = client.producer(stream, { maxBytes: 40_000 });
  const ids = await Promise.all(Array.from({ length: 100 }, () => producer.append(fields)));
  assert.equal(new Set(ids).size, 100);
  await producer.close();
});

scenario('appendAll leaves an endless source after an error or an abort', async ({ client, stream }) => {
  let read = 0;
  function* endless(first) {
    for (yield first; ; ) yield { n: read++ };
  }
  const producer = client.producer(stream);
  await assert.rejects(producer.appendAll(endless(LONG_NAME)), InvalidArgumentError);
  assert.ok(read <= 2000, `${read}`);
  await assert.rejects(producer.appendAll(endless({ n: 0 }), { signal: AbortSignal.timeout(50) }), { name: 'AbortError' });
  await producer.close();
});
