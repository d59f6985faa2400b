import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Window } from './node_modules/millstream-client/dist/window.js';
import { gate, numbered, scenario, until, upTo } from './support.mjs';

// The concurrency, the option maxEntries, runs of jobs as [count, ms], and the size after them.
for (const [concurrency, chosen, runs, size] of [
  [1, undefined, [], 2],
  [1, undefined, [[6, 0]], 8],
  [1, undefined, [[9999, 0]], 256],
  [1, undefined, [[9999, 1]], 32],
  [1, undefined, [[9999, 13]], 2],
  [1, undefined, [[9999, 0], [1, 101]], 128],
  [1, undefined, [[9999, 0], [9999, 2]], 32],
  [1, undefined, [[9999, 0], [9, 5000]], 2],
  [100, undefined, [[9999, 1]], 1600],
  [100, undefined, [[9999, 10]], 400],
  [4000, undefined, [[99_999, 0]], 10_000],
  [1, 5, [[9999, 0]], 5],
]) {
  test(`the window of ${concurrency} handlers with maxEntries ${chosen} is ${size} after ${JSON.stringify(runs)}`, () => {
    const window = new Window(concurrency, 1, chosen);
    for (const [count, ms] of runs) upTo(count).forEach(() => window.record(ms, 1));
    assert.equal(window.size, size);
  });
}

test('the window has room for the entries of each call', () => {
  const window = new Window(2, 100, undefined);
  const sizes = [window.size, ...[0, 0, 0, 0, 201].map((ms) => (window.record(ms, 100), window.size))];
  assert.deepEqual(sizes, [400, 400, 400, 400, 800, 400]);
});

// Starts a worker with one handler, which waits at the job 1000, and has received more jobs than its first window.
async function stuckAfterFastJobs({ client, stream, policy, fill, consume, finished }) {
  await policy();
  const [seen, stuck, proceed] = [[], gate(), gate()];
  consume(({ fields, deliveryCount }) => {
    seen.push([Number(fields.n), deliveryCount]);
    if (fields.n !== '1000') return;
    stuck.open();
    return proceed;
  });
  await fill(1000);
  await finished();
  await client.producer(stream).appendAll(numbered(1100).slice(1000));
  await stuck;
  return { seen, proceed };
}

scenario('the jobs behind a slow one go to another worker, and use up no delivery', async (fixture) => {
  const { proceed } = await stuckAfterFastJobs(fixture);
  assert.ok((await fixture.group()).pending > 2);
  const others = [];
  fixture.consume(({ fields, deliveryCount }) => others.push([Number(fields.n), deliveryCount]));
  await until(() => others.length >= 98);
  // The job that the first window holds returns last.
  assert.deepEqual(others.filter(([n]) => n !== 1001).sort(([a], [b]) => a - b), upTo(98).map((n) => [1002 + n, 1]));
  proceed.open();
  await fixture.finished();
  assert.equal((await fixture.counters()).failed, 0);
});

scenario('one handler keeps the order when its window shrinks', async (fixture) => {
  const { client, stream, counters, finished } = fixture;
  const { seen, proceed } = await stuckAfterFastJobs(fixture);
  let count = 1100;
  await until(async () => (await client.append(stream, { n: count++ })) && (await counters()).inFlight <= 2);
  proceed.open();
  await finished();
  assert.deepEqual(seen, upTo(count).map((n) => [n, 1]));
});

scenario('a grown window does not defeat the circuit breaker', async ({ client, stream, policy, fill, consume, finished, counters }) => {
  await policy({ circuitBreaker: { failures: 3, pauseMs: 600_000 } });
  const worker = consume(({ fields }) => (fields.n >= 1000 ? new Error('down') : undefined));
  await fill(1000);
  await finished();
  await client.producer(stream).appendAll(numbered(1200).slice(1000));
  await until(async () => (await counters()).failed >= 3 && (await counters()).inFlight === 0);
  assert.ok(worker.errors.length < 10, `${worker.errors.length}`);
});

scenario('retries do not grow the window', async ({ t, policy, fill, consume, counters, finished }) => {
  await policy();
  await fill(100);
  const proceed = gate();
  const first = consume(() => proceed.then(() => new Error('down')), { concurrency: 100, maxEntries: 100 });
  await until(() => counters().then(({ inFlight }) => inFlight === 100));
  const stopped = first.stop();
  proceed.open();
  await stopped;
  const { mock } = t.mock.method(Window.prototype, 'record');
  consume(() => {});
  await finished();
  assert.equal(mock.callCount(), 0);
});

scenario('maxEntries stays as it is behind fast handlers', async ({ policy, fill, consume, group }) => {
  await policy();
  await fill(200);
  const stuck = gate();
  consume(({ fields }) => fields.n === '100' && (stuck.open(), gate()), { maxEntries: 3, graceMs: 0 });
  await stuck;
  assert.ok((await until(group)).lag >= 97);
});
