// The calls that take several requests. `Client` documents them.

import { durationFromMs } from '@bufbuild/protobuf/wkt';
import type { Calls } from './calls.js';
import * as check from './check.js';
import { bound, fromId, optional, toBound, toGroup, toId, toStream } from './convert.js';
import { Entry } from './entry.js';
import { invalid, UnavailableError } from './errors.js';
import { ConsumerGroupService } from './gen/millstream/v1/consumer_group_service_pb.js';
import { DefaultsService } from './gen/millstream/v1/defaults_service_pb.js';
import { DeliveryService } from './gen/millstream/v1/delivery_service_pb.js';
import { StreamService, type ReadPosition } from './gen/millstream/v1/stream_service_pb.js';
import { fromPatternDefaults } from './settings.js';
import { throwIfAborted } from './signals.js';
import type { CallOptions, ConsumerInfo, EntryId, GroupInfo, ListOptions, PatternDefaults, PendingEntry, RangeOptions } from './types.js';

const PAGE_ITEMS_MAX = 1000;
const TAIL_WAIT_MS = 10_000;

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
  const { start, end, reverse = false, signal } = check.options(options, 'start', 'end', 'count', 'reverse');
  if (typeof reverse !== 'boolean') throw invalid('reverse', 'must be a boolean');
  const request = { ...toStream(stream), start: toBound('start', start), end: toBound('end', end), reverse };
  const moving = reverse ? 'end' : 'start';
  return paged(options, request[moving], async (cursor, count) => {
    const { entries, more } = await calls.read(StreamService.method.range, { ...request, [moving]: cursor, count }, { signal });
    return [entries.map(({ id, fields }) => new Entry(id, fields)), more ? bound('exclusive', entries.at(-1)?.id) : undefined];
  });
}

export function tail(calls: Calls, stream: string, options: CallOptions & { after?: EntryId }): AsyncGenerator<Entry, void> {
  const { after, signal } = check.options(options, 'after');
  check.text('stream', stream);
  const first: ReadPosition['position'] =
    after === undefined ? { case: 'newEntries', value: true } : { case: 'after', value: toId('after', after) };
  return paged<Entry, ReadPosition['position']>(options, first, async (position, count) => {
    // The first request does not wait. It turns "the end" into an id, so that a retry skips no entries.
    const waitMs = position === first ? 0 : TAIL_WAIT_MS;
    const request = { streams: [{ stream, position }], count, wait: waitMs ? durationFromMs(waitMs) : undefined };
    try {
      const { entries, nextAfter } = (await calls.read(StreamService.method.read, request, { signal }, waitMs)).streams[0]!;
      return [entries.map(({ id, fields }) => new Entry(id, fields)), { case: 'after', value: nextAfter! }];
    } catch (error) {
      if (position === first || !(error instanceof UnavailableError)) throw error;
      return [[], position];
    }
  });
}

export function scheduled(calls: Calls, stream: string, options: ListOptions): AsyncGenerator<Entry, void> {
  const { signal } = check.options(options, 'start', 'count');
  return paged(options, toBound('start', options.start), async (start, count) => {
    const page = await calls.read(DeliveryService.method.listScheduled, { ...toStream(stream), start, count }, { signal });
    return [page.entries.map(({ ticket, fields }) => new Entry(ticket, fields)), bound('inclusive', page.nextStart)];
  });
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
