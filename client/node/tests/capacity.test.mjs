import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, InvalidArgumentError, MillstreamError, NotFoundError, QueueFullError, StreamFullError } from 'millstream-client';
import { all, gate, numbered, scenario, until, upTo } from './support.mjs';

scenario('a capacity is set and removed', async ({ client, stream, other, fill }) => {
  await fill(2);
  const capacity = { maxLength: 5, maxBytes: 1000, maxUnfinished: 2 };
  await client.setCapacity(stream, capacity);
  const { bytes } = await client.info(stream);
  assert.deepEqual(await client.getCapacity(stream), { capacity, length: 2, bytes, unfinished: 2, full: true });
  for (const invalid of [{ maxLength: 0 }, { maxBytes: -1 }, { maxLen: 1 }, undefined]) {
    await assert.rejects(client.setCapacity(stream, invalid), InvalidArgumentError);
  }
  await assert.rejects(client.setCapacity(other, capacity), NotFoundError);
  await client.setCapacity(stream, null);
  assert.deepEqual((await client.getCapacity(stream)).capacity, {});
});

scenario('an append waits for room until its deadline', async ({ client, connect, stream, fill, numbers }) => {
  await fill(1);
  await client.setCapacity(stream, { maxLength: 1 });
  for (const [n, options] of [[1, {}], [2, { key: stream }]]) {
    const started = performance.now();
    await assert.rejects(connect({ timeoutMs: 1500 }).append(stream, { n }, options), StreamFullError);
    assert.ok(performance.now() - started >= 1000);
    const waiting = client.append(stream, { n }, options);
    await sleep(200);
    await client.setCapacity(stream, { maxLength: n + 1 });
    await waiting;
  }
  await assert.rejects(client.append(stream, { n: 3 }, { signal: AbortSignal.timeout(100) }), { name: 'AbortError' });
  assert.deepEqual(await numbers(), [0, 1, 2]);
});

scenario('a producer outlasts its time limit and keeps the order', async ({ client, stream, numbers }) => {
  await client.setCapacity(stream, { maxLength: 3 });
  const producer = client.producer(stream, { maxEntries: 57, timeoutMs: 2000 });
  const ids = numbered(57).map((fields) => producer.append(fields));
  await ids[2];
  ids.push(...[57, 58, 59].map((n) => producer.append({ n })));
  await sleep(2500);
  await assert.rejects(producer.append({ n: 60 }), QueueFullError);
  for (const maxLength of [10, 11, 35, 60]) {
    await client.setCapacity(stream, { maxLength });
    await ids[maxLength - 1];
  }
  assert.deepEqual(await numbers(), upTo(60));
  assert.deepEqual(await Promise.all(ids), (await all(client.range(stream))).map(({ id }) => id));
});

scenario('closing the client waits for room until the time limit of a producer', async ({ connect, client, stream, fill, numbers }) => {
  await fill(1);
  await client.setCapacity(stream, { maxLength: 1 });
  const [hasty, patient] = [connect(), connect()];
  const failed = assert.rejects(hasty.producer(stream, { timeoutMs: 3000 }).append({ n: 9 }), MillstreamError);
  const stored = patient.producer(stream).append({ n: 1 });
  const closed = patient.close();
  await assert.rejects(hasty.close(), { name: 'OutcomeUnknownError', message: /still queued after 3000 ms: the stream is full/ });
  await failed;
  await assert.rejects(hasty.info(stream), ClosedError);
  await client.setCapacity(stream, { maxLength: 2 });
  await closed;
  assert.deepEqual([await numbers(), await stored], [[0, 1], (await client.info(stream)).lastId]);
});

scenario('entries beyond the limit of a tenant wait', async ({ client, stream, policy, consume, counters, group, finished }) => {
  await policy({ fairnessField: 'tenant', maxInFlightPerTenant: 1 });
  await client.producer(stream).appendAll([...'aaaab'].map((tenant) => ({ tenant })));
  const proceed = gate();
  consume(() => proceed, { concurrency: 5 });
  await until(async () => (await counters()).inFlight === 2);
  const { lag, pending } = await group();
  assert.deepEqual([(await counters()).waiting, lag, pending], [3, 3, 2]);
  proceed.open();
  await finished();
});
