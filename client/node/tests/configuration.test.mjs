// The settings of streams, and their defaults.

import assert from 'node:assert/strict';
import { AlreadyExistsError, InvalidArgumentError, NotFoundError } from 'millstream-client';
import { all, numbered, scenario, until, upTo } from './support.mjs';

scenario('a change keeps the other settings', async ({ client, stream }) => {
  const initial = await client.getStreamSettings(stream);
  assert.deepEqual([initial.idempotencyDurationS, initial.idempotencyKeysMax, initial.retention], [100, 10_000, {}]);
  const retention = { maxLength: 5, minId: '7-1', maxAgeMs: 1500, maxBytes: 1000, references: 'acked' };
  await client.configureStream(stream, { retention, idempotencyKeysMax: 7 });
  const changed = await client.configureStream(stream, { idempotencyDurationS: 60 });
  assert.deepEqual(changed, { ...initial, idempotencyDurationS: 60, idempotencyKeysMax: 7, retention });
  assert.deepEqual(await client.getStreamSettings(stream), changed);
  await client.configureStream(stream, { retention: {} });
  assert.deepEqual(await client.getStreamSettings(stream), { ...changed, retention: initial.retention });
});

scenario('a retention spares what a group needs, also after it is read and written back', async ({ client, stream, other, fill, numbers }) => {
  await fill(5);
  await client.configureStream(stream, { retention: { maxLength: 2 } });
  const { retention } = await client.getStreamSettings(stream);
  assert.deepEqual(retention, { maxLength: 2 });
  await client.configureStream(stream, { retention });
  await client.producer(other).appendAll(numbered(5));
  await client.configureStream(other, { retention });
  await until(async () => (await client.info(other)).length === 2);
  assert.deepEqual([await numbers(), await numbers(other)], [upTo(5), [3, 4]]);
});

scenario('a change of a retention keeps its references', async ({ client, stream }) => {
  await client.configureStream(stream, { retention: { maxLength: 2, references: 'keep' } });
  assert.deepEqual((await client.configureStream(stream, { retention: { maxLength: 3 } })).retention, { maxLength: 3, references: 'keep' });
});

scenario('a missing stream is created only on request', async ({ client, other }) => {
  await assert.rejects(client.configureStream(other, { idempotencyKeysMax: 7 }), NotFoundError);
  await assert.rejects(client.getStreamSettings(other), NotFoundError);
  await client.configureStream(other, { idempotencyKeysMax: 7 }, { createStream: true });
  assert.equal((await client.getStreamSettings(other)).idempotencyKeysMax, 7);
});

scenario('a change with a request key is applied once', async ({ client, stream }) => {
  const first = await client.configureStream(stream, { idempotencyKeysMax: 7 }, { key: stream });
  await client.configureStream(stream, { idempotencyKeysMax: 8 });
  assert.deepEqual(await client.configureStream(stream, { idempotencyKeysMax: 7 }, { key: stream }), first);
  await assert.rejects(client.configureStream(stream, { idempotencyKeysMax: 9 }, { key: stream }), AlreadyExistsError);
  assert.equal((await client.getStreamSettings(stream)).idempotencyKeysMax, 8);
});

scenario('invalid changes are refused', async ({ client, stream, other }) => {
  const before = await client.getStreamSettings(stream);
  for (const [changes, message, options] of [
    [undefined, /changes: must be a plain object/],
    [{}, /at least one/],
    [{ stream: other, idempotencyKeysMax: 7 }, /changes\.stream: is unknown/],
    [{ idempotencyDurationS: 1.5 }, /idempotencyDurationS: must be an integer/],
    [{ idempotencyKeysMax: 10_001 }, /^idempotencyKeysMax/],
    [{ retention: { minId: '7' } }, /retention\.minId: must be an id/],
    [{ retention: { references: 'ACKED' } }, /retention\.references: must be one of keep, delete, acked/],
    [{ idempotencyKeysMax: 7 }, /createStream: must be true or false/, { createStream: 'no' }],
  ]) {
    await assert.rejects(client.configureStream(stream, changes, options), { name: 'InvalidArgumentError', message });
  }
  assert.deepEqual(await client.getStreamSettings(stream), before);
});

scenario('new streams and groups get the defaults', async ({ client, stream, other }) => {
  const pattern = `${stream}:*`;
  const defaults = {
    retention: { maxLength: 0, references: 'acked' },
    capacity: { maxUnfinished: 10 },
    offload: {},
    policy: { leaseMs: 30_000, backoff: { minMs: 1000, maxMs: 60_000 } },
  };
  assert.equal(await client.setDefaults(pattern, { capacity: { maxLength: 1 } }), false);
  assert.equal(await client.setDefaults(pattern, defaults), true);
  assert.deepEqual(await all(client.listDefaults()), [{ pattern, defaults }]);
  await client.createGroup(other, 'g');
  assert.deepEqual([await client.deleteDefaults(pattern), await client.deleteDefaults(pattern)], [true, false]);
  assert.deepEqual(await all(client.listDefaults()), []);
  assert.deepEqual((await client.getStreamSettings(other)).retention, defaults.retention);
  assert.deepEqual((await client.getCapacity(other)).capacity, defaults.capacity);
  assert.deepEqual((await client.getPolicy(other, 'g')).policy, defaults.policy);
});

scenario('a listed pattern that is not UTF-8 can be deleted', async ({ client }) => {
  const pattern = Buffer.from([0xff, 0x2a]);
  await client.setDefaults(pattern, { capacity: { maxLength: 1 } });
  const [listed] = await all(client.listDefaults());
  assert.equal(await client.deleteDefaults(listed.pattern), true);
  assert.deepEqual(listed.pattern, pattern);
});

scenario('the list has the patterns of all pages', async ({ client, stream }) => {
  // Together they exceed the 2 MiB of a page.
  const defaults = { policy: { filter: [{ field: 'n', oneOf: [...'abcdefghijklmnop'].map((letter) => letter.repeat(1000)) }] } };
  const patterns = upTo(150).map((n) => `${stream}:${String(n).padStart(3, '0')}`);
  try {
    await Promise.all(patterns.map((pattern) => client.setDefaults(pattern, defaults)));
    assert.deepEqual(await all(client.listDefaults()), patterns.map((pattern) => ({ pattern, defaults })));
  } finally {
    await Promise.all(patterns.map((pattern) => client.deleteDefaults(pattern)));
  }
});

scenario('invalid defaults are refused', async ({ client, stream }) => {
  for (const [pattern, defaults] of [
    ['', { retention: {} }],
    [5, { retention: {} }],
    [stream, undefined],
    [stream, {}],
    [stream, { capacity: { maxLength: 0 } }],
    [stream, { offload: { maxAge: 1 } }],
  ]) {
    await assert.rejects(client.setDefaults(pattern, defaults), InvalidArgumentError);
  }
  assert.deepEqual(await all(client.listDefaults()), []);
});
