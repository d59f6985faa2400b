import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { format } from 'node:util';
import { Batch, ClosedError, DecodeError, Reject, Retry } from 'millstream-client';
import { all, gate, proxy, scenario, until, upTo } from './support.mjs';

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

scenario('failures become dead letters, which redrive returns', async ({ client, stream, dead, policy, fill, consume, finished }) => {
  await policy({ maxDeliveries: 2, deadLetterStream: dead });
  const thrown = [new TypeError('wrong'), new Reject('never'), new Retry(-5, 'busy'), undefined, { code: 7 }, 'x'.repeat(5 << 20)];
  await fill(thrown.length);
  const worker = consume(({ fields }) => {
    if (fields.n in thrown) throw thrown[fields.n];
  });
  await finished();
  const letters = (await all(client.range(dead)))
    .map(({ fields: f }) => `${f.n} ${f['dead-letter-deliveries']} ${f['dead-letter-reason']}`);
  assert.deepEqual(
    letters.sort(), ['0 2 TypeError: wrong', '1 1 never', '2 2 busy', '3 2 undefined', '4 2 { code: 7 }', `5 2 ${'x'.repeat(1024)}`],
  );
  assert.equal(worker.errors.length, 8);
  thrown.length = 0;
  assert.deepEqual(await client.redrive(stream, 'g', dead), { redriven: 6, skipped: 0 });
  await finished();
  assert.deepEqual(await all(client.range(dead)), []);
});

scenario('an entry that cannot be decoded is reported and rejected', async ({ client, stream, dead, policy, consume, finished }) => {
  await policy({ maxDeliveries: 2, deadLetterStream: dead });
  await client.append(stream, { n: '{', 'json-fields': '["n"]' });
  const worker = consume((delivery) => delivery.decode());
  await finished();
  assert.deepEqual(worker.errors.map((error) => error.constructor), [DecodeError]);
});

scenario('Retry delays entries, which stay pending', async ({ client, stream, policy, fill, consume, counters }) => {
  await policy();
  await fill(1100);
  consume(() => Promise.reject(new Retry(Infinity)), { concurrency: 2000, name: 'one' });
  await until(async () => (await counters()).inBackoff === 1100);
  const pending = await all(client.pending(stream, 'g'));
  assert.deepEqual(pending.map(({ deliveryCount }) => deliveryCount), Array(1100).fill(1));
  assert.deepEqual((await all(client.consumers(stream, 'g'))).map(({ name }) => name), ['one']);
  assert.equal(await client.ack(stream, 'g', pending.map(({ id }) => id)), 1100);
});

scenario('a filter matches text', async ({ client, stream, policy, consume, finished }) => {
  await policy({ filter: [{ field: 'type', equals: 'payment' }] });
  for (const type of ['refund', 'payment']) await client.append(stream, { type });
  const seen = [];
  consume(({ fields }) => seen.push(fields.type));
  await finished();
  assert.deepEqual(seen, ['payment']);
});

scenario('leases are extended for a slow handler and for entries behind busy ones', async (fixture) => {
  const { policy, fill, consume, counters, finished } = fixture;
  await policy({ leaseMs: 3000 });
  await fill(41);
  const last = gate();
  consume(({ fields: { n } }) => (n === '0' ? last : n === '40' ? last.open() : block(100)), { concurrency: 2, maxEntries: 50 });
  await finished();
  assert.equal((await counters()).failed, 0);
});

scenario('after graceMs a handler is aborted, and its result is ignored', async ({ policy, fill, consume, counters, other, numbers }) => {
  await policy();
  await fill(1);
  const began = gate();
  const worker = consume(async ({ signal }) => {
    began.open(signal);
    await once(signal, 'abort');
    return new Batch().append(other, { n: 0 });
  }, { graceMs: 10 });
  const signal = await began;
  await worker.stop();
  assert.match(signal.reason.message, /graceMs/);
  assert.deepEqual([(await counters()).inFlight, await numbers(other)], [0, []]);
});

scenario('after handlerTimeoutMs a handler is aborted, and its late result is ignored', async (fixture) => {
  const { client, policy, fill, consume, finished, other, dead, numbers } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(3);
  const [late, signals] = [gate(), []];
  const worker = consume(async ({ fields, signal }) => {
    signals.push(signal);
    if (fields.n === '2') late.open();
    await late;
    if (fields.n === '1') throw new Error('late');
    return new Batch().append(other, fields);
  }, { handlerTimeoutMs: 50 });
  await finished();
  await worker.stop();
  assert.deepEqual([await numbers(other), signals.map(({ aborted }) => aborted)], [[2], [true, true, false]]);
  assert.deepEqual(worker.errors, [signals[0].reason, signals[1].reason]);
  const reasons = (await all(client.range(dead))).map(({ fields }) => fields['dead-letter-reason']);
  assert.deepEqual(reasons, Array(2).fill('MillstreamError: the handler did not finish within its time limit of 50 ms'));
});

scenario('a batch that waits for room is not limited by handlerTimeoutMs', async (fixture) => {
  const { client, policy, fill, consume, finished, other, numbers } = fixture;
  await client.append(other, { n: -1 });
  await client.setCapacity(other, { maxLength: 1 });
  await policy();
  await fill(1);
  const worker = consume(({ fields }) => new Batch().append(other, fields), { handlerTimeoutMs: 50 });
  await until(() => worker.errors.length > 0);
  await sleep(200);
  await client.setCapacity(other, null);
  await finished();
  assert.deepEqual([await numbers(other), worker.errors.map(({ name }) => name)], [[-1, 0], ['StreamFullError']]);
});

scenario('handlers that block for most of the lease run once, on one connection', async ({ policy, fill, consume, finished }) => {
  await policy({ leaseMs: 14_000 });
  await fill(2);
  const seen = [];
  const worker = consume(({ fields }) => seen.push(Number(fields.n)) && block(7500));
  await finished();
  assert.deepEqual([seen, worker.errors], [upTo(2), []]);
});

scenario('a lost delivery aborts its handler', async ({ client, stream, policy, fill, consume }) => {
  await policy({ leaseMs: 1000 });
  await fill(1);
  const aborted = gate();
  consume(async ({ id, signal }) => {
    await client.ack(stream, 'g', [id]);
    await sleep(60_000, null, { signal }).catch(() => {});
    aborted.open(signal.reason);
  });
  assert.match((await aborted).message, /lease is lost/);
});

scenario('the batch of an expired delivery is not applied', async ({ policy, fill, consume, finished, other, numbers }) => {
  await policy({ leaseMs: 300 });
  await fill(1);
  let deliveries;
  const worker = consume(({ deliveryCount }) => {
    deliveries = deliveryCount;
    if (deliveryCount === 1) block(1500);
    return new Batch().append(other, { n: deliveryCount });
  });
  await finished();
  await worker.stop();
  assert.ok(deliveries > 1);
  assert.deepEqual(await numbers(other), [deliveries]);
});

scenario('a batch from before a move of the group is refused, and its key is free at once', async (fixture) => {
  const { client, stream, other, policy, consume, finished, counters } = fixture;
  await policy({ orderingKey: 'account' });
  await client.producer(stream).appendAll(Array(3).fill({ account: 'a' }));
  let calls = 0;
  const worker = consume(async () => {
    const { a = 0 } = await client.getHash(other);
    if (++calls === 3) await client.commit(new Batch().deleteKey(other).setGroupPosition(stream, 'g', '0-0'));
    return new Batch().setHashFields(other, { a: Number(a) + 100 });
  });
  await finished();
  await worker.stop();
  assert.deepEqual([await client.getHash(other), calls, (await counters()).failed], [{ a: '300' }, 6, 0]);
});

scenario('an entry whose batch was stored before is acknowledged', async ({ client, other, policy, fill, consume, finished, counters, numbers }) => {
  await policy();
  await client.setKeyField(other, 'key');
  const first = { ifKeyLastId: '0-0', idempotency: { producer: 'p', key: 'k' } };
  const batch = new Batch().append(other, { key: 'a', n: 0 }, first).append(other, { key: 'a', n: 1 });
  await client.commit(batch);
  await fill(1);
  const worker = consume(() => batch);
  await finished();
  assert.deepEqual([await numbers(other), worker.errors, (await counters()).failed], [[0, 1], [], 0]);
});

scenario('batches free the window, and a refused one fails its delivery', async (fixture) => {
  const { policy, fill, consume, finished, other, dead, numbers } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(30);
  const worker = consume(({ fields }) => {
    const batch = new Batch().append(other, fields);
    return fields.n === '29' ? batch.ifLastId(other, '1-1') : batch;
  }, { maxEntries: 1 });
  await finished();
  await worker.stop();
  assert.deepEqual([await numbers(other), await numbers(dead), worker.errors.map(({ name }) => name)], [upTo(29), [29], ['ConflictError']]);
});

scenario('with a concurrency of 1, batches are applied in the order of the entries', async (fixture) => {
  const { client, policy, fill, consume, finished, other } = fixture;
  await policy();
  await fill(10);
  const stored = [];
  consume(async ({ fields }) => {
    stored.push((await all(client.range(other))).length);
    return new Batch().append(other, fields);
  });
  await finished();
  assert.deepEqual(stored, upTo(10));
});

scenario('a worker ends without a lease, its client or its group', async ({ client, connect, stream, policy, fill, consume, finished }) => {
  const message = new RegExp(`declare it with client.declareQueue\\("${stream}", "g"\\)$`);
  await assert.rejects(consume(() => {}).done, { name: 'InvalidArgumentError', message });
  await policy();
  const closing = connect();
  const cases = [[closing, () => closing.close(), ClosedError], [client, () => client.deleteGroup(stream, 'g'), { name: 'NotFoundError', message }]];
  for (const [by, end, expected] of cases) {
    const worker = consume(() => {}, {}, by);
    await fill(1);
    await finished();
    await end();
    await assert.rejects(worker.done, expected);
  }
});

scenario('a closing client stops its workers, and uses up no delivery', async (fixture) => {
  const { client, connect, other, dead, policy, fill, consume, counters } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await client.append(other, { n: 0 });
  await client.setCapacity(other, { maxLength: 1 });
  await fill(5);
  const [closing, started, proceed] = [connect(), gate(), gate()];
  const producer = closing.producer(other);
  const stored = producer.append({ n: 1 });
  let calls = 0;
  const worker = consume(async () => {
    calls++;
    started.open();
    await proceed;
    await producer.append({ n: 2 });
  }, {}, closing);
  await started;
  const closed = closing.close();
  proceed.open();
  await assert.rejects(worker.done, ClosedError);
  const { failed, inFlight, deadLettered } = await counters();
  assert.deepEqual([calls, failed, inFlight, deadLettered], [1, 0, 0, 0]);
  await client.setCapacity(other, { maxLength: 2 });
  await Promise.all([closed, stored]);
});

scenario('a result whose work would be lost releases its entry and ends the worker', async (fixture) => {
  const { policy, fill, consume, counters, group, dead } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(1);
  cpSync('node_modules/millstream-client', 'node_modules/second-copy', { recursive: true });
  const second = await import('second-copy');
  for (const result of [(function* () {})(), (async function* () {})(), [null, new Batch()], new second.Batch()]) {
    await assert.rejects(consume(async () => result).done, /InvalidArgumentError: handler: returned/);
    assert.deepEqual([(await group()).pending, (await counters()).inFlight], [1, 0]);
  }
});

scenario('a returned error counts as thrown', async ({ client, policy, fill, consume, finished, dead }) => {
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(3);
  consume(({ fields }) => [new Reject('never'), new TypeError('wrong'), ['ignored']][fields.n]);
  await finished();
  assert.deepEqual((await all(client.range(dead))).map(({ fields }) => fields['dead-letter-reason']), ['never', 'TypeError: wrong']);
});

scenario('a failed delivery is printed with its stream and group', async ({ t, client, stream, policy, consume }) => {
  await policy({ backoff: { minMs: 60_000, maxMs: 60_000 } });
  const [id, printed] = [await client.append(stream, { n: 0 }), gate()];
  t.mock.method(console, 'error', (...parts) => printed.open(format(...parts)));
  consume(() => new TypeError('wrong'), { onError: undefined });
  assert.equal((await printed).split('\n')[0], `millstream: stream ${stream}, group g: delivery 1 of entry ${id}: TypeError: wrong`);
});

scenario('a reconnect is printed without a stack trace', async ({ t, connect, policy, fill, consume, finished }) => {
  await policy();
  await fill(1);
  const [link, printed] = [await proxy(t), gate()];
  t.mock.method(console, 'error', (...parts) => printed.open(format(...parts)));
  consume(() => {}, { onError: undefined }, connect({ endpoints: link.endpoints }));
  await finished();
  link.reset();
  assert.match(await printed, /^.+$/);
});

scenario("a batch must not acknowledge the handler's own entry", async ({ client, stream, dead, policy, fill, consume, finished }) => {
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(1);
  consume(({ id }) => new Batch().ack(stream, 'g', [id]));
  await finished();
  assert.match((await all(client.deadLetters(dead)))[0].reason, /own entry/);
});
