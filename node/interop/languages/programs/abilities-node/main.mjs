// The Node.js library in ../../test_abilities.py, which describes each ability.
import { isDeepStrictEqual } from 'node:util';

import * as tracing from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { Batch, Client, ConflictError, Delivery, jsonFields, optionsFromEnv, Reject, shutdownSignal, TrimmedError, Wait } from 'millstream-client';

const HOUR_MS = 3_600_000;
const [, , ability, stream] = process.argv;
const client = new Client();

const say = (...values) => console.log(values.map((value) => value ?? 'none').join(' '));
const printConflict = (call) => call.catch((error) => say(error instanceof ConflictError ? 'conflict' : error));
const work = (handler) => client.consume(stream, 'g', handler, { signal: shutdownSignal() });

async function take(items, count = Infinity) {
  const taken = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

function project({ fields }) {
  return new Batch().setHashFields(`${stream}:view`, { [fields.n]: 'done' }).append(`${stream}:out`, { key: 'a' }, { ifKeyLastId: '0-0' });
}

function checkOrder(order) {
  if (typeof order.cents !== 'number') throw new Error('cents must be a number');
  return order;
}

const abilities = {
  async batch() {
    const batch = new Batch().ifLastId(stream, '0-0').append(stream, { n: 1 }).append(`${stream}:copy`, { n: 1 });
    say((await client.commit(batch)).length);
    await printConflict(client.commit(batch));
  },
  result: () => work(project),
  bulk: () => client.consumeBulk(stream, 'g', 3, (deliveries) => {
    const done = [];
    for (const delivery of deliveries) {
      if (delivery.fields.n === '4') throw new Error('broken');
      if (delivery.fields.n === '2') delivery.fail(new Reject('invalid'));
      else done.push(delivery.fields.n);
    }
    return new Batch().append(`${stream}:out`, { done: done.join(' ') });
  }, { signal: shutdownSignal() }),
  wait() {
    let calls = 0;
    return work(({ id, deliveryCount, fields }) => {
      say(id, deliveryCount);
      if (fields.n === '2') throw new Wait(31 * 24 * HOUR_MS, 'closed');
      if (calls++ < 2) throw new Wait(0, 'busy');
    });
  },
  hold() {
    let calls = 0;
    return work(({ id, fields }) => {
      if (fields.tenant === 'down' && calls++ === 0) throw new Wait(HOUR_MS, 'HTTP 429', { holdTenant: true });
      return new Batch().append(`${stream}:out`, { id });
    });
  },
  async key_field() {
    const event = (order, type, ifKeyLastId) => client.append(stream, { order, type }, { ifKeyLastId });
    await client.setKeyField(stream, 'order');
    say(await client.getKeyField(stream));
    const placed = await event(7, 'placed', '0-0');
    await event(8, 'placed', '0-0');
    await event(7, 'paid', placed);
    await printConflict(event(7, 'paid', placed));
    for (const after of [undefined, placed]) say(...(await take(client.history(stream, 7, { after }))).map(({ fields }) => fields.type));
    say(await client.eraseKey(stream, 7));
  },
  async compaction() {
    await client.setCompaction(stream, null);
    say((await client.getCompaction(stream)).compaction === undefined);
    await client.setCompaction(stream, { tombstone: { field: 'gone', value: 'yes', lifetimeMs: 1000 } });
    const { keep, tombstone } = (await client.getCompaction(stream)).compaction;
    say(keep, tombstone.field, tombstone.value, tombstone.lifetimeMs / 1000);
  },
  async recurring() {
    const nightly = () => client.setRecurringSchedule(stream, 'nightly', { n: 1 }, { cron: '0 3 29 2 *', timeZone: 'Europe/Berlin' });
    say(await nightly());
    say(await nightly());
    await client.setRecurringSchedule(stream, 'yearly', { n: 2 }, { everyMs: 8760 * HOUR_MS, noOverlapGroup: 'g' });
    say(await client.pauseSchedule(stream, 'yearly'));
    await client.triggerSchedule(stream, 'nightly');
    for await (const { name, recurrence: { cron, everyMs, noOverlapGroup, timeZone }, paused, appended, nextTimes } of client.schedules(stream)) {
      say(name, cron ?? everyMs / 1000, noOverlapGroup ?? timeZone, paused, appended, nextTimes.length);
    }
    say(await client.resumeSchedule(stream, 'yearly'));
    say(await client.deleteSchedule(stream, 'yearly'));
  },
  async debounce() {
    await client.schedule(stream, { n: 1 }, { delayMs: HOUR_MS }, { name: 'index' });
    await client.schedule(stream, { n: 2 }, { delayMs: 2 * HOUR_MS }, { name: 'index', keepDue: true });
  },
  expiry: () => client.setPolicy(stream, 'g', { maxWaitMs: HOUR_MS, deadLetterStream: `${stream}:dead` }),
  async queue() {
    const declare = () => client.declareQueue(stream, 'g', { maxDeliveries: 7, deleteFinished: true });
    say(await declare());
    say(await declare());
  },
  cancel: async () => say(await client.cancel(stream, ['1-0'])),
  async settings() {
    const retention = { maxLength: 5 };
    await client.configureStream(stream, { retention }, { createStream: true });
    await client.setCapacity(stream, { maxLength: 10 });
    await client.setDefaults(`${stream}:*`, { retention });
    say((await client.getStreamSettings(stream)).retention.maxLength);
    say((await client.getCapacity(stream)).capacity.maxLength);
  },
  move_group: () => client.setGroupPosition(stream, 'g', '1-0'),
  async dead_letters() {
    const dead = `${stream}:dead`;
    const letters = await take(client.deadLetters(dead));
    for (const it of letters) say(it.stream, it.originalId, it.group, it.consumer, it.deliveryCount, it.reason, it.raw.length);
    say(await client.discardDeadLetters(dead, [letters[0].id]));
    say((await client.redrive(stream, 'g', dead)).redriven);
  },
  async views() {
    const [string, hash, gone] = ['string', 'hash', 'gone'].map((name) => `${stream}:${name}`);
    const batch = new Batch().setString(string, 'grün', { ttlMs: HOUR_MS }).setString(gone, 'x');
    batch.setHashFields(hash, Array.from({ length: 2500 }, (_, n) => [String(n), 'v'])).deleteHashFields(hash, ['0']).deleteKey(gone);
    await client.commit(batch);
    say(await client.getString(string), await client.getString(gone));
    const some = await client.getHash(hash, { names: ['0', '1'] });
    say(Object.keys(await client.getHash(hash)).length, Object.keys(some).length, some[1]);
  },
  async write_json() {
    await client.append(stream, jsonFields({ id: '1001', customer: 'Zoë', cents: 1250, paid: true, note: null, items: [{ sku: 'tea', count: 2 }] }));
  },
  read_json: () => work((delivery) => {
    const { id, customer, cents, paid, note, items: [{ sku, count }] } = delivery.decode(checkOrder);
    say(id, customer, cents + 1, paid, note, sku, count);
  }),
  async trimmed_tail() {
    const error = await take(client.tail(stream, { after: '1-0' }), 1).catch((error) => error);
    say(error instanceof TrimmedError && 'trimmed', error.trimmedId);
    for (const { id } of await take(client.tail(stream, { after: error.trimmedId }), 2)) say(id);
  },
  async trace() {
    const spans = new InMemorySpanExporter();
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] });
    provider.register();
    const [traced, tracer, stop] = [new Client({ ...optionsFromEnv(), tracing }), tracing.trace.getTracer('test'), new AbortController()];
    const request = () => tracer.startActiveSpan('request', (span) => traced.append(stream, { n: 1 }, { key: stream }).finally(() => span.end()));
    await request();
    await request();
    let calls = 0;
    const worker = traced.consume(stream, 'g', () => {
      tracer.startSpan('charge').end();
      if (calls++ < 2) throw new Error('declined');
      return new Batch().append(`${stream}:out`, { n: 1 });
    }, { signal: stop.signal });
    await take(client.tail(`${stream}:dead`, { after: '0-0' }), 1);
    await client.redrive(stream, 'g', `${stream}:dead`);
    await take(client.tail(`${stream}:out`, { after: '0-0' }), 1);
    stop.abort();
    await worker;
    await provider.forceFlush();
    for (const span of spans.getFinishedSpans()) {
      const { name, attributes, parentSpanContext } = span;
      const ids = { trace: span.spanContext().traceId, id: span.spanContext().spanId, parent: parentSpanContext?.spanId };
      const failed = span.status.code === tracing.SpanStatusCode.ERROR;
      say(JSON.stringify({ name, kind: tracing.SpanKind[span.kind].toLowerCase(), ...ids, failed, attributes }));
    }
    await traced.close();
  },
  unit_test() {
    const [first, same, other] = [1, 1, 2].map((n) => project(Delivery.of({ n })));
    say(isDeepStrictEqual(first, same), isDeepStrictEqual(first, other));
    say(String(first));
  },
};

await abilities[ability]();
await client.close();
