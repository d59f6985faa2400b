import assert from 'node:assert/strict';
import { Batch } from 'millstream-client';
import { Transport } from './node_modules/millstream-client/dist/transport.js';
import { gate, proxy, scenario, until, upTo } from './support.mjs';

const sorted = (numbers) => numbers.sort((a, b) => a - b);

// Runs `count` handlers that return in the same turn. Returns the worker, and a function for the sizes of the Batch requests.
async function together({ t, policy, fill, consume, dead }, count, resultOf, by) {
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(count);
  const { mock } = t.mock.method(Transport.prototype, 'unary');
  const all = gate();
  let started = 0;
  const worker = consume(async (delivery) => {
    const result = await resultOf(Number(delivery.fields.n), delivery);
    if (++started === count) all.open();
    await all;
    return result;
  }, { concurrency: count }, by);
  const requests = () => mock.calls.filter((call) => call.arguments[1].name === 'Batch').map((call) => call.arguments[2].length);
  return { worker, requests };
}

scenario('the results of concurrent handlers share a call', async (fixture) => {
  const { other, finished, numbers } = fixture;
  const { requests } = await together(fixture, 50, (n) => new Batch().append(other, { n }));
  await finished();
  assert.deepEqual([sorted(await numbers(other)), requests().length], [upTo(50), 1]);
});

scenario('a shared call stays below 1 MiB', async (fixture) => {
  const { other, finished, numbers } = fixture;
  const { requests } = await together(fixture, 25, (n) => new Batch().append(other, { n, body: 'x'.repeat(100_000) }));
  await finished();
  assert.deepEqual([sorted(await numbers(other)), requests().map((bytes) => Math.floor(bytes / 100_000))], [upTo(25), [10, 10, 5]]);
});

scenario('results with conditions or trims go alone', async (fixture) => {
  const { client, other, finished, numbers } = fixture;
  await client.setKeyField(other, 'n');
  const { requests } = await together(fixture, 6, (n) => {
    const batch = new Batch().append(other, { n }, [{ ifKeyLastId: '0-0' }, { maxLength: 9 }][n]);
    return n === 2 ? batch.ifLastId(`${other}:missing`, '0-0') : batch;
  });
  await finished();
  assert.deepEqual([sorted(await numbers(other)), requests().length], [upTo(6), 4]);
});

scenario('after a refusal, each result has its own outcome', async (fixture) => {
  const { client, stream, other, dead, finished, numbers } = fixture;
  const { worker } = await together(fixture, 5, async (n, { id }) => {
    if (n === 3) await client.ack(stream, 'g', [id]);
    const batch = new Batch().append(other, { n });
    return n === 1 ? batch.setHashFields(stream, { n }) : batch;
  });
  await finished();
  await worker.stop();
  assert.deepEqual([sorted(await numbers(other)), await numbers(dead)], [[0, 2, 4], [1]]);
  const errors = worker.errors.map(({ reason, metadata }) => `${reason} ${metadata.operation}`);
  assert.deepEqual(errors.sort(), ['GUARD_FAILED 1', 'INVALID_ARGUMENT 1']);
});

scenario('a result that waits for room delays no other', async (fixture) => {
  const { client, other, finished, numbers } = fixture;
  const full = `${other}:full`;
  await client.append(full, { n: -1 });
  await client.setCapacity(full, { maxLength: 1 });
  const { worker } = await together(fixture, 4, (n) => new Batch().append(n === 0 ? full : other, { n }));
  await until(async () => (await numbers(other)).length === 3 && worker.errors.length > 0);
  await client.setCapacity(full, null);
  await finished();
  assert.deepEqual([await numbers(full), worker.errors.map(({ name }) => name)], [[-1, 0], ['StreamFullError']]);
});

scenario('a shared call whose response is lost is repeated whole', async (fixture) => {
  const { t, connect, other, finished, numbers } = fixture;
  const link = await proxy(t);
  const client = connect({ endpoints: link.endpoints });
  await client.append(other, { n: -1 });
  let started = 0;
  const { worker, requests } = await together(fixture, 5, (n) => {
    if (++started === 5) link.drop = 'responses';
    return new Batch().append(other, { n });
  }, client);
  await finished();
  link.reset();
  await worker.stop();
  assert.deepEqual([sorted(await numbers(other)), requests().length > 1, new Set(requests()).size], [[-1, ...upTo(5)], true, 1]);
  assert.deepEqual(worker.errors.filter(({ reason }) => reason === 'GUARD_FAILED'), []);
});
