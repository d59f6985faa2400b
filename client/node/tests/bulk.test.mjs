import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Batch, InvalidArgumentError, MillstreamError, Reject, Retry } from 'millstream-client';
import { all, gate, recordedSpans, scenario, until, upTo } from './support.mjs';

const numbersOf = (deliveries) => deliveries.map(({ fields }) => Number(fields.n));
const copies = (stream, deliveries) => deliveries.reduce((batch, { fields }) => batch.append(stream, { n: fields.n }), new Batch());

// Starts a worker for a backlog in a group that allows one delivery. `calls` has the numbers of the entries of each call.
async function work({ policy, dead, fill, consumeBulk }, count, size, handler, options, by) {
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(count);
  const calls = [];
  const worker = consumeBulk(size, (deliveries) => {
    calls.push(numbersOf(deliveries).join(''));
    return handler(deliveries);
  }, options, by);
  return { ...worker, calls };
}

const letters = async ({ client, dead }) => (await all(client.deadLetters(dead))).map(({ fields, reason }) => `${fields.n} ${reason}`).sort();

scenario('calls get full lists in order, and then the rest', async (fixture) => {
  const { other, finished, numbers } = fixture;
  const { calls, errors } = await work(fixture, 7, 4, (deliveries) => copies(other, deliveries.splice(0)));
  await finished();
  assert.deepEqual([calls, await numbers(other), errors], [['0123', '456'], upTo(7), []]);
});

scenario('concurrent calls of the greatest size store each result once', async ({ policy, fill, consumeBulk, other, finished, numbers }) => {
  await policy();
  await fill(3000);
  const { errors } = consumeBulk(1000, (deliveries) => copies(other, deliveries), { concurrency: 3 });
  await finished();
  assert.deepEqual([(await numbers(other)).sort((a, b) => a - b), errors], [upTo(3000), []]);
});

for (const options of [{ maxEntries: 1 }, { maxBytes: 2 }]) {
  scenario(`a call does not wait for entries that ${JSON.stringify(options)} excludes`, async (fixture) => {
    // No entry ever gets older.
    const now = performance.now();
    fixture.t.mock.method(performance, 'now', () => now);
    const { calls } = await work(fixture, 3, 100, () => {}, options);
    await fixture.finished();
    assert.deepEqual(calls, ['0', '1', '2']);
  });
}

for (const hasBatch of [false, true]) {
  scenario(`each entry has its own outcome ${hasBatch ? 'with' : 'without'} a batch`, async (fixture) => {
    const { other, finished, numbers } = fixture;
    const { calls, errors } = await work(fixture, 6, 6, (deliveries) => {
      deliveries[1].fail(new TypeError('wrong'));
      deliveries[2].fail(new Reject('never'));
      deliveries[3].fail(new Retry(0, 'busy'));
      deliveries[4].fail();
      return hasBatch && copies(other, deliveries.filter(({ failure }) => !failure));
    });
    await finished();
    assert.deepEqual([calls, await numbers(other), errors.length], [['012345'], hasBatch ? [0, 5] : [], 2]);
    const unknown = 'MillstreamError: the handler has failed the delivery without an error';
    assert.deepEqual(await letters(fixture), ['1 TypeError: wrong', '2 never', '3 busy', `4 ${unknown}`]);
  });
}

for (const [name, spoil, reason, reports] of [
  ['an exception', () => Promise.reject(new Error('bad')), /Error: bad/, 2],
  ['a returned Reject', () => new Reject('never'), /never/, 0],
  ['an error of decode', (bad) => bad.decode(() => assert.fail('unfit')), /cannot decode/, 2],
  ['the time limit', ({ signal }) => once(signal, 'abort'), /time limit/, 2],
  ['a refused batch', (bad, batch, stream) => batch.setHashFields(stream, { n: 1 }), /InvalidArgumentError/, 2],
  ['a batch with its own acknowledgement', ({ id }, batch, stream) => batch.ack(stream, 'g', [id]), /own entry/, 2],
]) {
  scenario(`after ${name}, halves find the bad entry`, async (fixture) => {
    const { stream, other, finished, numbers } = fixture;
    const { calls, errors } = await work(fixture, 10, 8, (deliveries) => {
      assert.ok(deliveries.every(({ signal, failure }) => !signal.aborted && !failure));
      const [bad, batch] = [deliveries.find(({ fields }) => fields.n === '2'), copies(other, deliveries)];
      if (!bad) return batch;
      if (deliveries.length > 1) deliveries.at(-1).fail(new Reject('forgotten'));
      return spoil(bad, batch, stream);
    }, { handlerTimeoutMs: 100 });
    await finished();
    assert.deepEqual(calls, ['01234567', '0123', '01', '23', '2', '3', '4567', '89']);
    assert.deepEqual([await numbers(other), await numbers(fixture.dead), errors.length], [[0, 1, 3, 4, 5, 6, 7, 8, 9], [2], reports]);
    assert.match((await letters(fixture))[0], reason);
  });
}

scenario('a thrown Retry applies to all entries', async (fixture) => {
  const { calls } = await work(fixture, 3, 3, () => Promise.reject(new Retry(0, 'busy')));
  await fixture.finished();
  assert.deepEqual([calls, await letters(fixture)], [['012'], ['0 busy', '1 busy', '2 busy']]);
});

scenario('the stored work of one entry does not acknowledge the others', async (fixture) => {
  const { client, other, finished, numbers } = fixture;
  const add = (batch, n) => batch
    .append(other, { n }, { ifKeyLastId: '0-0', idempotency: { producer: 'p', key: `${n}` } })
    .append(`${other}:log`, { n });
  await client.setKeyField(other, 'n');
  await client.commit(add(new Batch(), 0));
  await work(fixture, 3, 3, (deliveries) => numbersOf(deliveries).reduce(add, new Batch()));
  await finished();
  assert.deepEqual([await numbers(`${other}:log`), await numbers(fixture.dead)], [[0, 1, 2], []]);
});

for (const [name, isTold, hasBatch, expected] of [
  ['the others run again', true, true, ['012', '02']],
  ['the node refuses the batch', false, true, ['012', '02']],
  ['the others are acknowledged without a batch', true, false, ['012']],
]) {
  scenario(`if an entry is cancelled, ${name}`, async (fixture) => {
    const { client, stream, other, finished, numbers, counters } = fixture;
    let aborted;
    const { calls } = await work(fixture, 3, 3, async (deliveries) => {
      if (deliveries.length === 3) {
        const told = once(deliveries[1].signal, 'abort');
        await client.cancel(stream, [deliveries[1].id]);
        if (isTold) await told;
        aborted = [deliveries[0].signal.aborted, deliveries[2].signal.aborted];
      }
      return hasBatch && copies(other, deliveries);
    });
    await finished();
    assert.deepEqual([calls, aborted, await numbers(other), (await counters()).failed], [expected, [false, false], hasBatch ? [0, 2] : [], 0]);
  });
}

scenario('a stop releases the halves that have not started', async (fixture) => {
  const { client, stream, counters } = fixture;
  const [began, proceed] = [gate(), gate()];
  const worker = await work(fixture, 4, 4, ({ length }) => (length === 4 ? new Error('bad') : (began.open(), proceed)));
  await began;
  const stopped = worker.stop();
  await until(async () => (await counters()).inFlight === 2);
  proceed.open();
  await stopped;
  const pending = (await all(client.pending(stream, 'g'))).map(({ deliveryCount }) => deliveryCount);
  assert.deepEqual([worker.calls, pending, (await counters()).failed], [['0123', '01'], [0, 0], 0]);
});

scenario('halves keep their leases behind a slow one', async ({ policy, fill, consumeBulk, counters, finished }) => {
  await policy({ leaseMs: 2000 });
  await fill(2);
  const calls = [];
  consumeBulk(2, async (deliveries) => {
    if (calls.push(numbersOf(deliveries).join('')) === 1) throw new Error('bad');
    if (calls.length === 2) await once(AbortSignal.timeout(3000), 'abort');
  });
  await finished();
  assert.deepEqual([calls, (await counters()).failed], [['01', '0', '1'], 0]);
});

scenario('a full stream splits no call', async (fixture) => {
  const { client, other, finished, numbers } = fixture;
  await client.append(other, { n: -1 });
  await client.setCapacity(other, { maxLength: 1 });
  const { calls, errors } = await work(fixture, 3, 3, (deliveries) => copies(other, deliveries));
  await until(() => errors.length > 0);
  await client.setCapacity(other, null);
  await finished();
  assert.deepEqual([calls, await numbers(other), errors.map(({ name }) => name)], [['012'], [-1, 0, 1, 2], ['StreamFullError']]);
});

scenario('fail works in a single handler, drops its batch, and is refused later', async (fixture) => {
  const { policy, dead, fill, consume, other, finished, numbers } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(2);
  let last;
  consume((delivery) => {
    if ((last = delivery).fields.n === '0') delivery.fail(new Reject('never'));
    return copies(other, [delivery]);
  });
  await finished();
  assert.deepEqual([await numbers(other), await letters(fixture)], [[1], ['0 never']]);
  assert.throws(() => last.fail(new Error('late')), MillstreamError);
});

scenario('a wrong size or result ends the worker, and fails no entry', async ({ policy, fill, consumeBulk, counters }) => {
  await policy();
  await fill(2);
  for (const size of [0, 1001, 1.5, '2', undefined]) await assert.rejects(consumeBulk(size, () => {}).done, /size: must be an integer/);
  for (const each of [() => new Error('bad'), async () => {}, () => new Batch()]) {
    await assert.rejects(consumeBulk(2, (deliveries) => deliveries.map(each)).done, InvalidArgumentError);
  }
  await assert.rejects(consumeBulk(2, () => Promise.allSettled([Promise.reject(new Error('bad'))])).done, /an array with errors/);
  const { ready, failed } = await counters();
  assert.deepEqual([ready, failed], [2, 0]);
});

scenario('the span of a call is linked to the trace of each entry', async ({ connect, stream, policy, consumeBulk, finished }) => {
  const { tracing, spans } = recordedSpans();
  const client = connect({ tracing });
  await policy();
  for (const n of upTo(3)) await client.append(stream, { n });
  const worker = consumeBulk(3, () => {}, {}, client);
  await finished();
  await worker.stop();
  const [call, ...sends] = spans().reverse();
  assert.deepEqual([call.name, call.parentSpanContext, call.attributes['messaging.batch.message_count']], [`process ${stream}`, undefined, 3]);
  assert.deepEqual(call.links.map(({ context }) => context.spanId), sends.reverse().map((span) => span.spanContext().spanId));
});
