import assert from 'node:assert/strict';
import { Batch, ClosedError, ConflictError, NotFoundError } from 'millstream-client';
import { all, cli, numbered, scenario, until, upTo } from './support.mjs';

const BACKOFF = { minMs: 1000, maxMs: 60_000 };

scenario('text, numbers and bytes are stored unchanged', async ({ client, stream }) => {
  const bytes = Uint8Array.of(9, 0, 255, 9).subarray(1, 3);
  const id = await client.append(stream, { name: 'Zoë 🌊', price: 2.5, big: 2n ** 70n, empty: '', bytes });
  await client.append(stream, [['a', 1], ['a', 2], ['__proto__', 'x']]);
  const [first, second] = await all(client.range(stream));
  assert.deepEqual({ ...first }, { id, fields: { name: 'Zoë 🌊', price: '2.5', big: `${2n ** 70n}`, empty: '', bytes: '\0\ufffd' } });
  assert.deepEqual([first.buffer('bytes'), first.buffer('missing')], [Buffer.of(0, 255), undefined]);
  assert.deepEqual(Object.entries(second.fields), [['a', '1'], ['__proto__', 'x']]);
  assert.deepEqual(second.raw.map(String), ['a,1', 'a,2', '__proto__,x']);
  assert.match(await cli('range', stream), /Zoë 🌊/);
});

scenario('ids keep all 128 bits', async ({ client, stream }) => {
  const id = '18446744073709551615-18446744073709551613';
  await cli('append', stream, '--id', id, 'n=0');
  assert.equal(await client.append(stream, { n: 1 }, { ifLastId: id }), '18446744073709551615-18446744073709551614');
  assert.deepEqual((await all(client.range(stream, { start: id, end: id }))).map((entry) => entry.id), [id]);
});

scenario('range reads several pages in both directions, and trims remove the oldest', async ({ client, stream, other, fill, numbers }) => {
  await fill(2100);
  const ids = (await all(client.range(stream))).map(({ id }) => id);
  assert.deepEqual(await numbers(stream, { count: 1001 }), upTo(1001));
  assert.deepEqual(await numbers(stream, { start: ids[5], end: ids[2050], reverse: true }), upTo(2051).slice(5).reverse());
  assert.deepEqual(await numbers(other), []);
  assert.equal(await client.trim(stream, { minId: ids[100] }), 100);
  assert.equal(await client.trim(stream, { maxLength: 10 }), 1990);
  const lastId = await client.append(stream, { n: 0 }, { maxLength: 3 });
  const info = await client.info(stream);
  assert.deepEqual(info, { length: 3, lastId, entriesAdded: 2101, groups: 1, bytes: info.bytes });
  assert.deepEqual([await client.deleteStream(stream), await client.deleteStream(stream)], [true, false]);
  await assert.rejects(client.info(stream), { name: 'NotFoundError', reason: 'STREAM_NOT_FOUND', metadata: { stream } });
});

scenario('tail starts at the end, and ends with an abort or a close', async ({ client, connect, stream, other }) => {
  await client.append(stream, { age: 'old' });
  let first;
  client.tail(stream).next().then(({ value }) => (first = value));
  await until(async () => (await client.append(stream, { age: 'new' })) && first);
  assert.equal(first.fields.age, 'new');
  const signal = AbortSignal.timeout(200);
  await assert.rejects(all(client.tail(other, { signal })), (error) => error.name === 'AbortError' && error.cause === signal.reason);
  const closing = connect();
  const ended = assert.rejects(all(closing.tail(other)), ClosedError);
  await closing.info(stream);
  await closing.close();
  await ended;
  await assert.rejects(closing.append(stream, { n: 1 }), ClosedError);
});

scenario('a tail reports the entries that it has missed, unless it skips them', async ({ client, stream, fill }) => {
  await fill(4);
  const ids = (await all(client.range(stream))).map(({ id }) => id);
  await client.trim(stream, { maxLength: 1 });
  await assert.rejects(client.tail(stream, { after: ids[0] }).next(), { name: 'TrimmedError', trimmedId: ids[2] });
  const [skipping, fromStart] = [client.tail(stream, { after: ids[0], reportTrims: false }), client.tail(stream, { after: '0-0' })];
  for (const tail of [skipping, fromStart]) assert.equal((await tail.next()).value.id, ids[3]);
  const trimmedId = await client.append(stream, { n: 4 });
  const last = await client.append(stream, { n: 5 }, { maxLength: 1 });
  assert.equal((await skipping.next()).value.id, last);
  await assert.rejects(fromStart.next(), { name: 'TrimmedError', trimmedId });
});

scenario('a tail has the same entries as a range', async ({ client, stream }) => {
  await client.append(stream, [['a', 'Zoë 🌊'], ['a', 2], ['__proto__', 'x'.repeat(300)], ['', Buffer.of(0, 255)], ['empty', '']]);
  await cli('append', stream, '--id', '18446744073709551615-18446744073709551614', 'n=0');
  const tail = client.tail(stream, { after: '0-0' });
  const contentOf = (entry) => [entry.id, Object.entries(entry.fields), entry.raw, entry.buffer('')];
  const entries = await all(client.range(stream));
  assert.equal(entries.length, 2);
  for (const entry of entries) assert.deepEqual(contentOf((await tail.next()).value), contentOf(entry));
});

scenario('a tail that reads ahead keeps the order, and reports an error after the earlier entries', async ({ connect, stream, fill }) => {
  await fill(2500);
  const [closing, numbers] = [connect(), []];
  const tail = async () => {
    for await (const { fields } of closing.tail(stream, { after: '0-0' })) {
      if (numbers.push(Number(fields.n)) === 2001) await closing.close();
    }
  };
  await assert.rejects(tail(), ClosedError);
  assert.deepEqual(numbers, upTo(2500));
});

scenario('an aborted signal prevents a write, and ends an iteration within a page', async ({ client, stream, fill, numbers }) => {
  await fill(2);
  const controller = new AbortController();
  const entries = client.range(stream, { signal: controller.signal });
  await entries.next();
  controller.abort();
  await assert.rejects(entries.next(), { name: 'AbortError' });
  await assert.rejects(client.append(stream, { n: 2 }, { signal: controller.signal }), { name: 'AbortError' });
  assert.deepEqual(await numbers(), [0, 1]);
});

scenario('more concurrent writes than a session holds share one signal', async ({ client, stream }) => {
  const { signal } = new AbortController();
  const ids = await Promise.all(numbered(4300).map((fields) => client.append(stream, fields, { signal })));
  assert.deepEqual([new Set(ids).size, (await client.info(stream)).length], [4300, 4300]);
});

scenario('a request key applies a write once, also from another client', async ({ client, connect, stream, numbers }) => {
  const options = { key: stream };
  assert.equal(await client.append(stream, { n: 0 }, options), await connect().append(stream, { n: 0 }, options));
  await assert.rejects(client.append(stream, { n: 1 }, options), { name: 'AlreadyExistsError', reason: 'IDEMPOTENCY_CONFLICT' });
  const guarded = { key: `${stream}-2`, ifLastId: (await client.info(stream)).lastId };
  assert.equal(await client.append(stream, { n: 2 }, guarded), await client.append(stream, { n: 2 }, guarded));
  assert.deepEqual(await numbers(), [0, 2]);
});

scenario('appendOnce tells a repetition with either key', async ({ client, connect, stream, other, numbers }) => {
  const idempotency = { producer: 'p', key: 'k' };
  for (const options of [{ key: stream, ifLastId: '0-0' }, { key: other }, { idempotency }]) {
    const { id, duplicate } = await client.appendOnce(stream, { n: 0 }, options);
    assert.deepEqual([duplicate, await connect().appendOnce(stream, { n: 0 }, options)], [false, { id, duplicate: true }]);
  }
  await client.commit(new Batch().append(stream, { n: 1 }, { idempotency }));
  assert.deepEqual(await numbers(), [0, 0, 0]);
});

scenario('the window of a stream limits its idempotency keys', async ({ client, other, numbers }) => {
  await client.setIdempotencyWindow(other, { durationMs: 3_600_000, maxKeys: 2 });
  for (const n of [0, 1, 0, 2, 0]) await client.append(other, { n }, { idempotency: { producer: 'p', key: `${n}` } });
  assert.deepEqual(await numbers(other), [0, 1, 2, 0]);
});

scenario('a queue is declared with safe values, and options change single ones', async ({ client, other }) => {
  const settings = async () => [(await client.getPolicy(other, 'g')).policy, (await client.getStreamSettings(other)).retention];
  const policy = { leaseMs: 30_000, backoff: BACKOFF, maxDeliveries: 20, deadLetterStream: `${other}:dead` };
  assert.deepEqual([await client.declareQueue(other, 'g'), await client.declareQueue(other, 'g')], [true, false]);
  assert.deepEqual(await settings(), [policy, {}]);
  const changes = { leaseMs: 60_000, backoff: { minMs: 0, maxMs: 0 } };
  assert.equal(await client.declareQueue(other, 'g', { ...changes, deleteFinished: true }), true);
  assert.equal(await client.declareQueue(other, 'g'), false);
  assert.deepEqual(await settings(), [{ ...policy, ...changes }, { maxLength: 0, references: 'acked' }]);
});

scenario('one of several appends with the same ifLastId wins', async ({ client, other }) => {
  const results = await Promise.allSettled(numbered(5).map((fields) => client.append(other, fields, { ifLastId: '0-0' })));
  const { lastId, length } = await client.info(other);
  assert.equal(length, 1);
  assert.equal(results.filter(({ reason }) => reason instanceof ConflictError && reason.metadata.last_id === lastId).length, 4);
});

scenario('a batch applies all operations or none', async ({ client, stream, other, fill, numbers }) => {
  await fill(3);
  const old = await client.schedule(stream, { n: 8 }, { delayMs: 1e6 });
  const batch = () => new Batch().append(stream, { n: 3 }).schedule(stream, { n: 9 }, { delayMs: 1e6 }).cancelScheduled(stream, [old])
    .trim(stream, { maxLength: 2 }).ack(stream, 'g', ['1-1']).deleteStream(other);
  await assert.rejects(client.commit(batch().ifLastId(stream, '1-1')), ConflictError);
  assert.deepEqual(await numbers(), [0, 1, 2]);
  const results = await client.commit(batch());
  const [scheduled] = await all(client.scheduled(stream));
  assert.deepEqual(results, [(await client.info(stream)).lastId, scheduled.id, 1, 2, 0, false]);
});

scenario('scheduled entries are listed, run, cancelled and appended', async ({ client, stream, numbers }) => {
  const at = new Date(Date.now() + 1e6);
  const tickets = await client.commit(numbered(1001).reduce((batch, fields) => batch.schedule(stream, fields, { at }), new Batch()));
  assert.ok(tickets[0].startsWith(`${at.getTime()}-`));
  assert.deepEqual((await all(client.scheduled(stream))).map(({ id }) => id), tickets);
  assert.deepEqual(await client.runScheduled(stream, [tickets[7]]), [(await client.info(stream)).lastId]);
  assert.equal(await client.cancelScheduled(stream, tickets), 1000);
  await client.schedule(stream, { n: 5 }, { delayMs: 10 });
  await until(async () => String(await numbers()) === '7,5');
});

scenario('groups are created at a position, paused and deleted', async ({ client, stream, counters }) => {
  const id = await client.append(stream, { n: 0 });
  assert.deepEqual([await client.createGroup(stream, 'g'), await client.createGroup(stream, 'new', { after: '$' })], [false, true]);
  assert.deepEqual(await all(client.groups(stream)), [
    { name: 'g', consumers: 0, pending: 0, lastDeliveredId: '0-0', lag: 1 },
    { name: 'new', consumers: 0, pending: 0, lastDeliveredId: id, lag: 0 },
  ]);
  assert.deepEqual([await client.pauseGroup(stream, 'g'), (await counters()).paused], [true, true]);
  assert.deepEqual([await client.resumeGroup(stream, 'g'), (await counters()).paused], [true, false]);
  assert.equal(await client.deleteGroup(stream, 'g'), true);
  await assert.rejects(counters(), NotFoundError);
});

scenario('each option of a policy is stored, and can be removed alone', async ({ client, stream, dead, counters }) => {
  const policy = {
    maxInFlightPerTenant: 2,
    lookahead: 7, jitterPercent: 20, backoff: { minMs: 1, maxMs: 2 }, maxDeliveries: 3, deadLetterStream: dead, orderingKey: 'customer',
    maxInFlight: 9, maxInFlightPerConsumer: 8, circuitBreaker: { failures: 4, pauseMs: 5 }, priorityField: 'urgency',
    filter: [
      { field: 'a', equals: 'ä' }, { field: 'b', oneOf: ['x', Buffer.of(255)] }, { field: 'c', prefix: 'p' }, { field: 'd', exists: true },
    ],
    rateLimit: { entries: 100, periodMs: 1000, field: 'tenant', burst: 6 }, fairnessField: 'tenant',
  };
  await client.setPolicy(stream, 'g', policy);
  await client.updatePolicy(stream, 'g', { leaseMs: 1000 });
  for (const name of Object.keys(policy)) {
    assert.deepEqual((await counters()).policy, { leaseMs: 1000, backoff: BACKOFF, ...policy });
    await client.updatePolicy(stream, 'g', { [name]: null });
    delete policy[name];
  }
  assert.deepEqual((await counters()).policy, { leaseMs: 1000, backoff: BACKOFF });
  await client.setPolicy(stream, 'g', null);
  assert.equal((await counters()).policy, undefined);
});
