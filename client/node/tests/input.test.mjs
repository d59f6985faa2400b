import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Batch, Client, InvalidArgumentError, Retry } from 'millstream-client';
import { all, ENDPOINTS, scenario } from './support.mjs';

async function refused(call, ...values) {
  for (const value of values) {
    await assert.rejects(async () => call(value), (error) => {
      assert.ok(error instanceof InvalidArgumentError, `${call} with ${inspect(value)}: ${error}`);
      return true;
    }, `${call} with ${inspect(value)}`);
  }
}

test('a password leaves this machine in clear text only on purpose', async () => {
  const login = { user: 'ada', password: 'secret' };
  for (const endpoints of ['a', 'localhost,localhost.example', 'http://a,localhost', '192.0.2.1:1']) {
    await new Client({ endpoints }).close();
    await new Client({ endpoints, ...login, tls: {} }).close();
    assert.throws(
      () => new Client({ endpoints, ...login }),
      (error) => error instanceof InvalidArgumentError && error.message.includes('would be sent without encryption'),
    );
  }
  for (const endpoints of ['http://a, http://b:1', 'localhost,127.0.0.2,[::1]']) await new Client({ endpoints, ...login }).close();
});

test('invalid settings are refused without showing a password', async () => {
  await refused((endpoints) => new Client({ endpoints }), '', [], [1], 7420, 'a:0', 'a:65536', 'a,,b', 'http://u:p@a');
  await refused((options) => new Client(options), null, 'a:1', { endpoint: 'a' }, { user: 'a' }, { user: 'a:b', password: '' });
  await refused((timeoutMs) => new Client({ timeoutMs }), 0, NaN, Infinity, '5', 2 ** 31);
  const pem = '-----BEGIN X';
  await refused((tls) => new Client({ tls }), true, { ca: 'ca.pem' }, { cert: pem }, { cert: pem, key: pem });
  await refused((tls) => new Client({ tls }), { caFile: 'missing' }, { caFile: 0 }, { ca: pem, caFile: 'package.json' });
  assert.throws(() => new Client({ endpoints: 'shop:secret@a' }), (error) => !inspect(error).includes('secret'));
  assert.equal(inspect(new Client({ user: 'shop', password: 'secret' })), 'Client {}');
});

test('the error for a URL tells what to use instead', () => {
  for (const [endpoints, message] of [['redis://:secret@a:6379', /Redis clients.*gRPC port/], ['https://a', /option tls/], ['http://a/b', /no path/]]) {
    assert.throws(() => new Client({ endpoints }), (error) => message.test(error.message) && !inspect(error).includes('secret'));
  }
});

scenario('the error at another port names its protocol', async ({ t, connect, stream }) => {
  const web = createServer();
  await once(web.listen(0, '127.0.0.1'), 'listening');
  t.after(() => web.close());
  const info = (endpoints, options) => connect({ endpoints, timeoutMs: 6000, ...options }).info(stream);
  await Promise.all([
    assert.rejects(info(process.env.MILLSTREAM_REDIS_ADDRESSES.split(',')), /UnavailableError.*port for Redis clients: use the node's gRPC port/),
    assert.rejects(info(`127.0.0.1:${web.address().port}`, { tls: undefined }), /UnavailableError.*HTTP port/),
    assert.rejects(info(ENDPOINTS[0], { tls: undefined }), /UnavailableError.*the port uses TLS/),
  ]);
});

scenario('a refusal by the server names the option', async ({ client, stream }) => {
  const declare = (options) => client.declareQueue(stream, 'g', options);
  await assert.rejects(declare({ leaseMs: 31 * 86_400_000 }), { message: 'leaseMs exceeds the limit of 30 days', reason: 'LIMIT_EXCEEDED' });
  await assert.rejects(declare({ backoff: { minMs: 2, maxMs: 1 } }), { message: /^backoff\.maxMs: / });
  await assert.rejects(client.setCapacity(stream, { maxLength: 0 }), { message: /^maxLength: / });
});

scenario('invalid arguments are refused and change nothing', async ({ client, stream, policy, counters }) => {
  await policy();
  await client.append(stream, { n: 0 });
  const state = async () => [await client.info(stream), await counters(), await all(client.scheduled(stream))];
  const [before, n] = [await state(), { n: 1 }];
  await refused((name) => client.append(name, n), undefined, 5, '', 'x'.repeat(1025), '\ud800');
  await refused((fields) => client.append(stream, fields), undefined, null, 'ab', {}, [], ['ab', 'cd'], Buffer.of(1), Promise.resolve(n));
  await refused((value) => client.append(stream, { value }), undefined, null, true, NaN, {}, [1], new Date(), Symbol(), '\ud800');
  await refused((bytes) => client.append(stream, { value: Buffer.alloc(bytes) }), 2 << 20, 9 << 20);
  await refused((ifLastId) => client.append(stream, n, { ifLastId }), null, 5, '', '5', '-1-0', '1-1\n', '18446744073709551616-0');
  await refused((key) => client.append(stream, n, { key }), '', null, 17, 'k'.repeat(1025));
  await refused((idempotency) => client.append(stream, n, { idempotency }), 'k', null, { key: 'k' }, { producer: 'p', key: '' });
  await refused((options) => client.appendOnce(stream, n, options), undefined, {});
  await refused((window) => client.setIdempotencyWindow(stream, window), undefined, { maxKeys: 1 }, { durationMs: 60, maxKeys: 1 });
  await refused((handlerTimeoutMs) => client.consume(stream, 'g', () => {}, { handlerTimeoutMs }), 0, null, Infinity);
  await refused((options) => client.append(stream, n, options), null, AbortSignal.abort(), { ifLastID: '0-0' }, { signal: {} });
  await refused((maxLength) => client.append(stream, n, { maxLength }), null, -1, 1.5, '1');
  await refused((threshold) => client.trim(stream, threshold), undefined, {}, { maxLength: null }, { maxLength: 0, minId: '1-1' });
  await refused((due) => client.schedule(stream, n, due), 5, {}, { delay: 5 }, { delayMs: -1 }, { at: 5 }, { at: new Date(NaN) });
  await refused((options) => all(client.range(stream, options)), { count: 0 }, { start: '-' }, { reverse: 'false' });
  await refused((group) => client.createGroup(stream, group), undefined, {});
  await refused((ids) => client.ack(stream, 'g', ids), '1-1', [1], Array(1));
  assert.equal(await client.ack(stream, 'g', []), 0);
  await refused((batch) => client.commit(batch), [], new Batch());
  await refused(
    (value) => client.setPolicy(stream, 'g', value), undefined, { lease: 1 }, { leaseMs: 0 }, { backoff: 5 }, { maxDeliveries: 1 },
  );
  await refused(
    (test) => policy({ filter: [{ field: 'a', ...test }] }), {}, { equals: undefined }, { exists: false }, { equals: 1, prefix: 1 },
  );
  await refused((options) => client.declareQueue(stream, 'g', options), null, { lease: 1 }, { leaseMs: 0 }, { deleteFinished: 1 });
  await refused((changes) => client.updatePolicy(stream, 'g', changes), {}, { leaseMs: undefined }, { lease: null });
  await refused((handler) => client.consume(stream, 'g', handler), undefined, function* () {}, async function* () {});
  await refused((options) => client.consume(stream, 'g', () => {}, options), { concurrency: 0 }, { maxEntries: 10_001 }, { onError: 1 });
  await refused((entries) => client.producer(stream).appendAll(entries), undefined, n, 'text');
  await refused((delayMs) => new Retry(delayMs), NaN, '5');
  assert.deepEqual(await state(), before);
});
