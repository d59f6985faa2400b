import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Batch, InvalidArgumentError, Wait } from 'millstream-client';
import { recordedSpans, scenario, until } from './support.mjs';

test('Wait refuses a delay that a node would refuse, and other mistakes', () => {
  assert.deepEqual([0, 1.2, 30 * 86_400_000].map((ms) => new Wait(ms).delayMs), [0, 2, 30 * 86_400_000]);
  for (const ms of [-1, 30 * 86_400_000 + 1, Infinity]) {
    assert.throws(() => new Wait(ms), { name: 'InvalidArgumentError', message: /30 days/ });
  }
  for (const wrong of [[NaN], ['5'], [1, { holdTenant: true }], [1, 'why', { holdTenant: 1 }], [1, 'why', { hold: true }], [1, 'why', true]]) {
    assert.throws(() => new Wait(...wrong), InvalidArgumentError);
  }
});

scenario('a wait is no failure, and keeps the place in the ordering key', async (fixture) => {
  const { client, connect, stream, dead, policy, consume, counters, finished } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead, orderingKey: 'key', circuitBreaker: { failures: 1, pauseMs: 600_000 } });
  for (const n of [0, 1]) await client.append(stream, { key: 'a', n });
  const [{ tracing, spans }, seen] = [recordedSpans(), []];
  const worker = consume((delivery) => {
    const count = seen.push(`${delivery.fields.n} ${delivery.deliveryCount}`);
    if (count === 1) throw new Wait(0, 'closed');
    if (count === 2) delivery.fail(new Wait(5));
    return count === 3 && new Wait(5);
  }, {}, connect({ tracing }));
  await finished();
  await worker.stop();
  assert.deepEqual([seen, worker.errors, (await counters()).failed], [['0 1', '0 1', '0 1', '0 1', '1 1'], [], 0]);
  assert.deepEqual(spans().map(({ status }) => status.code), [0, 0, 0, 0, 0]);
});

scenario('a wait applies to a whole call, or to one entry beside a batch', async (fixture) => {
  const { dead, other, policy, fill, consumeBulk, numbers, finished } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(3);
  const sizes = [];
  consumeBulk(3, (deliveries) => {
    if (sizes.push(deliveries.length) === 1) throw new Wait(1);
    if (sizes.length === 2) deliveries.shift().fail(new Wait(1));
    return deliveries.reduce((batch, { fields }) => batch.append(other, fields), new Batch());
  });
  await finished();
  assert.deepEqual([sizes, await numbers(other), await numbers(dead)], [[3, 3, 1], [1, 2, 0], []]);
});

scenario('a held tenant delays no other', async ({ client, stream, policy, consume, counters }) => {
  await policy({ fairnessField: 'tenant' });
  await client.append(stream, { tenant: 'down' });
  const seen = [];
  consume(({ fields: { tenant } }) => seen.push(tenant) && tenant === 'down' && new Wait(3_600_000, 'HTTP 429', { holdTenant: true }));
  await until(async () => seen.length === 1 && (await counters()).inFlight === 0);
  for (const tenant of ['down', 'up', 'down', 'up']) await client.append(stream, { tenant });
  await until(() => seen.length >= 3);
  assert.deepEqual(seen, ['down', 'up', 'up']);
});

scenario('holdTenant ends the worker of a group without tenants', async ({ policy, fill, consume }) => {
  await policy();
  await fill(1);
  await assert.rejects(consume(() => new Wait(1, 'busy', { holdTenant: true })).done, { name: 'InvalidArgumentError', message: /holdTenant/ });
});
