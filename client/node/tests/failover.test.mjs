import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Batch, optionsFromEnv, OutcomeUnknownError, UnavailableError } from 'millstream-client';
import { Calls } from './node_modules/millstream-client/dist/calls.js';
import { Connection } from './node_modules/millstream-client/dist/connection.js';
import { Failure } from './node_modules/millstream-client/dist/failure.js';
import { SessionService } from './node_modules/millstream-client/dist/gen/millstream/v1/session_service_pb.js';
import { toSettings } from './node_modules/millstream-client/dist/options.js';
import { Transport } from './node_modules/millstream-client/dist/transport.js';
import { ENDPOINTS, frozen, killed, leader, proxy, run, scenario, startingAt, until, upTo } from './support.mjs';

// The library has no public call that closes the session of another client.
async function closeLatestSession() {
  const calls = new Calls(new Transport(toSettings(optionsFromEnv())), 40_000);
  let { sessionId } = await calls.read(SessionService.method.openSession, {}, {});
  await until(async () => (await calls.read(SessionService.method.closeSession, { sessionId: --sessionId }, {})).closed);
  calls.transport.close();
}

for (const fault of [killed, frozen]) {
  scenario(`each entry is stored, read and processed once while the leader is ${fault.name}`, async (fixture) => {
    const { t, connect, stream, other, policy, consume, finished, numbers } = fixture;
    await policy({ leaseMs: 2000 });
    const node = await leader();
    const client = connect({ endpoints: startingAt(node) });
    const producer = client.producer(stream);
    let [sent, handled, longestMs, producing] = [0, 0, 0, true];
    const worker = consume(({ fields }) => ++handled && new Batch().append(other, fields), { concurrency: 20 }, client);
    const tailed = [];
    (async () => {
      for await (const { fields } of client.tail(stream, { after: '0-0' })) tailed.push(Number(fields.n));
    })().catch((error) => assert.equal(error.name, 'ClosedError'));
    const produced = (async () => {
      while (producing) {
        const began = performance.now();
        await Promise.all(upTo(5).map(() => producer.append({ n: sent++ })));
        longestMs = Math.max(longestMs, performance.now() - began);
      }
    })();
    await until(() => handled > 50);
    await fault(node, async () => {
      const goal = sent + 100;
      // A new client must not wait for the handshake of a frozen node either.
      await Promise.all([connect({ endpoints: startingAt(node) }).info(stream), until(() => handled > goal && tailed.length > goal)]);
      producing = false;
      await produced;
    });
    await finished();
    await worker.stop();
    await until(() => tailed.length >= sent);
    assert.deepEqual([await numbers(), tailed, (await numbers(other)).sort((a, b) => a - b)], Array(3).fill(upTo(sent)));
    t.diagnostic(`longest append: ${Math.round(longestMs)} ms`);
  });
}

// What happens after a write was applied and its response was lost, and the error that the caller then gets.
for (const [event, cause, name] of [
  ['a new connection', ({ link }) => link.reset()],
  ['an abort', ({ controller }) => controller.abort(), 'AbortError'],
  ['a close', ({ client }) => client.close(), 'OutcomeUnknownError'],
  ['the loss of the session', ({ link }) => closeLatestSession().then(() => link.reset()), 'OutcomeUnknownError'],
]) {
  scenario(`a lost response and ${event} give ${name ?? 'the first result'}`, async ({ t, connect, stream, numbers }) => {
    const [link, controller] = [await proxy(t), new AbortController()];
    const client = connect({ endpoints: link.endpoints });
    await client.append(stream, { n: 0 });
    link.drop = 'responses';
    const result = client.append(stream, { n: 1 }, { signal: controller.signal }).catch((error) => error);
    await until(async () => (await numbers()).length === 2);
    await cause({ link, controller, client });
    if (name) assert.equal((await result).name, name);
    else assert.equal(await result, (await client.info(stream)).lastId);
    assert.deepEqual(await numbers(), [0, 1]);
    link.reset();
  });
}

scenario('a write with a key is not repeated after 4 minutes', async ({ t, connect, stream, numbers }) => {
  const link = await proxy(t);
  const client = connect({ endpoints: link.endpoints, timeoutMs: 3_600_000 });
  await client.info(stream);
  link.drop = 'responses';
  const result = client.append(stream, { n: 0 }, { key: stream }).catch((error) => error);
  await until(async () => (await numbers()).length === 1);
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 240_000);
  link.reset();
  assert.equal((await result).name, 'OutcomeUnknownError');
});

scenario('a program ends although its first node never completes the handshake', async ({ t, stream, numbers }) => {
  const link = await proxy(t);
  link.drop = 'requests';
  const env = { ...process.env, MILLSTREAM_ENDPOINTS: [link.endpoints, ...ENDPOINTS].join() };
  await run('node', ['-e', `new (require('millstream-client').Client)().append('${stream}', { n: 0 })`], { env, timeout: 40_000 });
  assert.deepEqual(await numbers(), [0]);
});

scenario('an expired session is replaced', async ({ client, stream, numbers }) => {
  await closeLatestSession();
  await client.append(stream, { n: 0 });
  assert.deepEqual(await numbers(), [0]);
});

scenario('without a connection, calls are unavailable or aborted', async ({ t, connect, stream, consume }) => {
  const link = await proxy(t);
  for (const state of [{ down: true }, { down: false, drop: 'responses' }]) {
    Object.assign(link, state);
    const [hasty, patient] = [200, 1e9].map((timeoutMs) => connect({ endpoints: link.endpoints, timeoutMs }));
    const calls = [hasty.append(stream, { n: 0 }), hasty.append(stream, { n: 0 }, { key: 'k' }), hasty.tail(stream).next()];
    await Promise.all([...calls, consume(() => {}, {}, hasty).done].map((call) => assert.rejects(call, UnavailableError)));
    await assert.rejects(patient.append(stream, { n: 0 }, { signal: AbortSignal.timeout(50) }), { name: 'AbortError' });
    await consume(() => {}, { signal: AbortSignal.timeout(50) }, patient).done;
  }
});

scenario('a final error names the last cause, not only the time limit', async ({ t, connect, stream }) => {
  const link = await proxy(t);
  const client = connect({ endpoints: link.endpoints, timeoutMs: 6000 });
  await client.info(stream);
  link.drop = 'responses';
  await assert.rejects(client.info(stream), /UnavailableError.*in time; before that.*silent for 3 s/);
});

test('nodes that are down do not hide that there is no leader', () => {
  const after = (...reasons) => reasons.map((reason) => Object.assign(new Failure('failed'), { reason }))
    .reduce((previous, failure) => failure.after(previous)).toError(false).message;
  assert.match(after('NO_LEADER', 'UNSPECIFIED', 'UNSPECIFIED'), /no leader/);
  assert.equal(after('NO_LEADER', 'OVERLOADED', 'UNSPECIFIED'), 'failed');
});

scenario('a write and a stop without a confirmation have an unknown outcome', async ({ t, connect, other, policy, fill, consume }) => {
  await policy();
  await fill(1);
  const link = await proxy(t);
  const client = connect({ endpoints: link.endpoints, timeoutMs: 6000 });
  const worker = consume(() => (link.drop = 'responses'), {}, client);
  await until(() => link.drop);
  await Promise.all(
    [worker.stop(), client.append(other, { n: 0 }, { key: other })].map((call) => assert.rejects(call, OutcomeUnknownError)),
  );
});

// Starts a worker that only consumes, at the first of these endpoints. Returns its errors, and the addresses that it has called.
async function consumeAt(endpoints, { t, connect, policy, fill, consume, finished }) {
  await policy();
  await fill(1);
  const { mock } = t.mock.method(Transport.prototype, 'duplex');
  const { errors } = consume(() => {}, {}, connect({ endpoints }));
  await finished();
  return { errors, called: [...new Set(mock.calls.map((call) => call.arguments[0].address))] };
}

scenario('a worker goes from a follower to the leader without an error', async (fixture) => {
  const node = await leader();
  const endpoints = startingAt(node % 3 + 1);
  assert.deepEqual(await consumeAt(endpoints, fixture), { errors: [], called: [endpoints[0], ENDPOINTS[node - 1]] });
});

scenario('a worker stays at a follower if the leader is not among its endpoints', async (fixture) => {
  const followers = startingAt(await leader()).slice(1);
  assert.deepEqual(await consumeAt(followers, fixture), { errors: [], called: [followers[0]] });
});

scenario('a worker consumes at a follower if it cannot reach the leader', async (fixture) => {
  const [unreachable, follower] = startingAt(await leader());
  const { ready } = Connection.prototype;
  const client = fixture.connect({ endpoints: follower });
  fixture.t.mock.method(Connection.prototype, 'ready', async function (deadline, signal) {
    if (this.address !== unreachable) return ready.call(this, deadline, signal);
    await sleep(deadline - performance.now());
    throw Failure.timeout('silent');
  });
  await client.declareQueue(fixture.stream, 'g');
  await client.append(fixture.stream, { n: 0 });
  const by = fixture.connect({ endpoints: [follower, unreachable], timeoutMs: 10_000 });
  await new Promise((handled, failed) => fixture.consume(handled, {}, by).done.catch(failed));
});
