// The calls that take several requests. `Client` documents them.

import { fromBinary } from '@bufbuild/protobuf';
import { durationFromMs } from '@bufbuild/protobuf/wkt';
import type { Calls } from './calls.js';
import * as check from './check.js';
import { asBuffer, bound, fromBytes, fromId, optional, toBound, toBytes, toGroup, toId, toKey, toNames, toStream } from './convert.js';
import { DeadLetter, Entry, isDeadLetter } from './entry.js';
import { invalid, TrimmedError, UnavailableError } from './errors.js';
import * as common from './gen/millstream/v1/common_pb.js';
import { ConsumerGroupService } from './gen/millstream/v1/consumer_group_service_pb.js';
import { DefaultsService } from './gen/millstream/v1/defaults_service_pb.js';
import { DeliveryService } from './gen/millstream/v1/delivery_service_pb.js';
import { StreamService, type ReadPosition } from './gen/millstream/v1/stream_service_pb.js';
import { ValueService } from './gen/millstream/v1/value_service_pb.js';
import { TailResponseSchema, type TailPage } from './gen/tail_pb.js';
import { fromSchedule } from './schedules.js';
import { fromPatternDefaults } from './settings.js';
import { onAbort, throwIfAborted } from './signals.js';
import { untilSent } from './transport.js';
import type {
  CallOptions, ConsumerInfo, EntryId, GroupInfo, ListOptions, NamedSchedule, PatternDefaults, PendingEntry, RangeOptions, TailOptions,
  Value,
} from './types.js';

type Position = ReadPosition['position'];

const PAGE_ITEMS_MAX = 1000;
const TAIL_WAIT_MS = 10_000;
const READ_FOR_TAIL = { ...StreamService.method.read, output: TailResponseSchema };

/** Yields the items of pages. `fetch` returns a page and, unless that is the last one, the cursor of the next. */
async function* paged<Item, Cursor>(
  { count, signal }: ListOptions,
  cursor: Cursor | undefined,
  fetch: (cursor: Cursor | undefined, count: number) => Promise<[Item[], Cursor | undefined]>,
): AsyncGenerator<Item, void> {
  let left = count === undefined ? Infinity : check.integer('count', count, 1);
  do {
    const [items, next] = await fetch(cursor, Math.min(left, PAGE_ITEMS_MAX));
    for (const item of items) {
      throwIfAborted(signal);
      yield item;
    }
    left -= items.length;
    cursor = next;
  } while (cursor !== undefined && left > 0);
}

export function range(calls: Calls, stream: string, options: RangeOptions): AsyncGenerator<Entry, void> {
  return entries(calls, stream, undefined, options, toEntries);
}

export function history(calls: Calls, stream: string, key: Value, options: RangeOptions): AsyncGenerator<Entry, void> {
  return entries(calls, stream, toBytes('key', key), options, toEntries);
}

export function deadLetters(calls: Calls, stream: string, options: RangeOptions): AsyncGenerator<DeadLetter, void> {
  return entries(calls, stream, undefined, options, (page) => page.filter(isDeadLetter).map((entry) => new DeadLetter(entry)));
}

function toEntries(page: common.Entry[]): Entry[] {
  return page.map((entry) => new Entry(entry));
}

/** With a `key`, only the entries with that value in the key field. */
function entries<Item>(
  calls: Calls, stream: string, key: Buffer | undefined, options: RangeOptions, convert: (page: common.Entry[]) => Item[],
): AsyncGenerator<Item, void> {
  const { start, after, end, reverse = false, signal } = check.options(options, 'start', 'after', 'end', 'count', 'reverse');
  if (start !== undefined && after !== undefined) throw invalid('after', 'cannot be combined with start');
  if (typeof reverse !== 'boolean') throw invalid('reverse', 'must be a boolean');
  const first = after === undefined ? toBound('start', start) : bound('exclusive', toId('after', after));
  const request = { ...toStream(stream), start: first, end: toBound('end', end), reverse };
  const moving = reverse ? 'end' : 'start';
  return paged(options, request[moving], async (cursor, count) => {
    const next = { ...request, [moving]: cursor, count };
    const { range, history } = StreamService.method;
    const page = await (key ? calls.read(history, { ...next, key }, { signal }) : calls.read(range, next, { signal }));
    return [convert(page.entries), page.more ? bound('exclusive', page.entries.at(-1)?.id) : undefined];
  });
}

export function tail(calls: Calls, stream: string, options: TailOptions): AsyncGenerator<Entry, void> {
  const { after, reportTrims = true, signal } = check.options(options, 'after', 'reportTrims');
  check.boolean('reportTrims', reportTrims);
  check.text('stream', stream);
  const first: Position =
    after === undefined ? { case: 'newEntries', value: true } : { case: 'after', value: toId('after', after) };
  const isFromStart = first.case === 'after' && fromId(first.value) === '0-0';
  // A tail from the start has not missed what was trimmed before it began.
  let trimmedBefore: EntryId | undefined;

  /** Returns no page during an outage. */
  async function read(position: Position, waitMs: number, signal: AbortSignal): Promise<TailPage | undefined> {
    const request = { streams: [{ stream, position }], count: PAGE_ITEMS_MAX, wait: waitMs ? durationFromMs(waitMs) : undefined };
    try {
      const page = (await calls.read(READ_FOR_TAIL, request, { signal }, waitMs)).streams[0]!;
      const trimmedId = optional(page.trimmedId, (id) => fromId(fromBinary(common.EntryIdSchema, id)));
      if (position === first && isFromStart) trimmedBefore = trimmedId;
      if (reportTrims && trimmedId && trimmedId !== trimmedBefore) throw new TrimmedError(trimmedId);
      return page;
    } catch (error) {
      if (position === first || !(error instanceof UnavailableError)) throw error;
      // Unlike an outage, this does not end by itself.
      if (error.metadata.other_cluster) console.error('millstream: stream %s: the tail keeps trying: %s', stream, error.message);
      return undefined;
    }
  }

  return (async function* () {
    // The end of the iteration also ends a call that reads ahead.
    const ended = new AbortController();
    const unsubscribe = onAbort(signal, () => ended.abort(signal?.reason));
    try {
      // The first request does not wait. It turns "the end" into an id, so that a retry skips no entries.
      for (let position: Position = first, next = read(first, 0, ended.signal); ;) {
        const page = await next;
        if (page) position = { case: 'after', value: fromBinary(common.EntryIdSchema, page.nextAfter) };
        // The nodes prepare the next page while the caller works on this one. An error must wait for its turn.
        const ahead = page?.more ? read(position, 0, ended.signal) : undefined;
        if (ahead) await Promise.race([ahead.catch(() => {}), untilSent()]);
        for (const entry of page?.entries ?? []) {
          throwIfAborted(signal);
          yield new Entry(asBuffer(entry));
        }
        next = ahead ?? read(position, TAIL_WAIT_MS, ended.signal);
      }
    } finally {
      unsubscribe();
      ended.abort();
    }
  })();
}

export function scheduled(calls: Calls, stream: string, options: ListOptions): AsyncGenerator<Entry, void> {
  const { signal } = check.options(options, 'start', 'count');
  return paged(options, toBound('start', options.start), async (start, count) => {
    const page = await calls.read(DeliveryService.method.listScheduled, { ...toStream(stream), start, count }, { signal });
    return [page.entries.map(({ ticket, fields }) => new Entry({ id: ticket, fields })), bound('inclusive', page.nextStart)];
  });
}

export function schedules(calls: Calls, stream: string, options: CallOptions): AsyncGenerator<NamedSchedule, void> {
  return paged<NamedSchedule, string>(check.options(options), undefined, async (start) => {
    const page = await calls.read(DeliveryService.method.listSchedules, { ...toStream(stream), start }, options);
    return [page.schedules.map(fromSchedule), page.nextStart || undefined];
  });
}

export async function hash(calls: Calls, key: string, options: CallOptions & { names?: readonly string[] }): Promise<Record<string, string>> {
  const { names, signal } = check.options(options, 'names');
  const request = { ...toKey(key), names: optional(names, toNames), cursor: 0n };
  if (names?.length === 0) return {};
  const fields = new Map<string, string>();
  do {
    const page = await calls.read(ValueService.method.getHashFields, request, { signal });
    for (const { name, value } of page.fields) fields.set(fromBytes(name), fromBytes(value));
    request.cursor = page.nextCursor;
  } while (request.cursor !== 0n);
  return Object.fromEntries(fields);
}

export async function eraseKey(calls: Calls, stream: string, key: Value, options: CallOptions): Promise<number> {
  const request = { ...toStream(stream), key: toBytes('key', key) };
  for (let total = 0; ;) {
    const { erased, more } = await calls.write(StreamService.method.eraseKey, request, check.options(options));
    total += Number(erased);
    if (!more) return total;
  }
}

export function pending(calls: Calls, stream: string, group: string, options: ListOptions): AsyncGenerator<PendingEntry, void> {
  const { signal } = check.options(options, 'start', 'count');
  return paged(options, toBound('start', options.start), async (start, count) => {
    const page = await calls.read(ConsumerGroupService.method.listPending, { ...toGroup(stream, group), start, count }, { signal });
    const items = page.entries.map(({ id, consumer, idleMs, deliveryCount }) => (
      { id: fromId(id), consumer, idleMs: optional(idleMs, Number), deliveryCount: Number(deliveryCount) }
    ));
    const next = bound('inclusive', page.nextStart) ?? bound('exclusive', page.entries.at(-1)?.id);
    return [items, page.more ? next : undefined];
  });
}

export function groups(calls: Calls, stream: string, options: CallOptions): AsyncGenerator<GroupInfo, void> {
  return paged<GroupInfo, Uint8Array>(check.options(options), undefined, async (pageToken) => {
    const page = await calls.read(ConsumerGroupService.method.listGroups, { ...toStream(stream), pageToken }, options);
    const items = page.groups.map((info) => ({
      name: info.group,
      consumers: Number(info.consumers),
      pending: Number(info.pending),
      lastDeliveredId: fromId(info.lastDeliveredId),
      lag: optional(info.lag, Number),
    }));
    return [items, page.nextPageToken.length > 0 ? page.nextPageToken : undefined];
  });
}

export function consumers(calls: Calls, stream: string, group: string, options: CallOptions): AsyncGenerator<ConsumerInfo, void> {
  return paged<ConsumerInfo, Uint8Array>(check.options(options), undefined, async (pageToken) => {
    const page = await calls.read(ConsumerGroupService.method.listConsumers, { ...toGroup(stream, group), pageToken }, options);
    const items = page.consumers.map((info) => ({ name: info.consumer, pending: Number(info.pending), idleMs: Number(info.idleMs) }));
    return [items, page.nextPageToken.length > 0 ? page.nextPageToken : undefined];
  });
}

export function defaults(calls: Calls, options: CallOptions): AsyncGenerator<PatternDefaults, void> {
  return paged<PatternDefaults, Uint8Array>(check.options(options), undefined, async (pageToken) => {
    const page = await calls.read(DefaultsService.method.listDefaults, { pageToken }, options);
    return [page.patterns.map(fromPatternDefaults), page.nextPageToken.length > 0 ? page.nextPageToken : undefined];
  });
}

export async function redrive(
  calls: Calls, stream: string, group: string, deadLetterStream: string, options: Pick<RangeOptions, 'start' | 'end' | 'signal'>,
): Promise<{ redriven: number; skipped: number }> {
  const { signal } = check.options(options, 'start', 'end');
  const request = {
    ...toGroup(stream, group),
    deadLetterStream: check.text('deadLetterStream', deadLetterStream),
    start: toBound('start', options.start),
    end: toBound('end', options.end),
  };
  // Without an end, entries that fail again at once could keep this function running.
  if (!request.end) {
    const { entries } = await calls.read(StreamService.method.range, { stream: deadLetterStream, reverse: true, count: 1 }, { signal });
    request.end = bound('inclusive', entries[0]?.id);
  }
  const total = { redriven: 0, skipped: 0 };
  do {
    const page = await calls.write(DeliveryService.method.redrive, request, { signal });
    total.redriven += Number(page.redriven);
    total.skipped += Number(page.skipped);
    request.start = bound('inclusive', page.nextStart);
  } while (request.start);
  return total;
}
