// Converts named schedules to and from messages.

import { create } from '@bufbuild/protobuf';
import * as check from './check.js';
import { fromId, optional, toStream } from './convert.js';
import { Entry } from './entry.js';
import { invalid } from './errors.js';
import * as pb from './gen/millstream/v1/delivery_service_pb.js';
import type { NamedSchedule, Recurrence } from './types.js';

export function toNamed(stream: string, name: string): { stream: string; name: string } {
  return { ...toStream(stream), name: check.text('name', name) };
}

export function toRecurrence(recurrence: Recurrence): pb.Recurrence {
  const { everyMs, cron, timeZone = '', noOverlapGroup } =
    check.object('recurrence', recurrence, ['everyMs', 'cron', 'timeZone', 'noOverlapGroup']);
  if ((everyMs === undefined) === (cron === undefined)) throw invalid('recurrence', 'needs either everyMs or cron');
  return create(pb.RecurrenceSchema, {
    times: cron === undefined ? { case: 'everyMs', value: check.uint64('everyMs', everyMs) } : { case: 'cron', value: check.text('cron', cron) },
    timeZone: check.text('timeZone', timeZone),
    noOverlapGroup: optional(noOverlapGroup, (group) => check.text('noOverlapGroup', group)),
  });
}

function fromRecurrence({ times, timeZone, noOverlapGroup }: pb.Recurrence): Recurrence {
  const recurrence: Recurrence = times.case === 'everyMs' ? { everyMs: Number(times.value) } : { cron: times.value };
  if (timeZone) recurrence.timeZone = timeZone;
  if (noOverlapGroup !== undefined) recurrence.noOverlapGroup = noOverlapGroup;
  return recurrence;
}

export function fromSchedule(schedule: pb.NamedSchedule): NamedSchedule {
  return {
    name: schedule.name,
    fields: new Entry({ fields: schedule.fields }).fields,
    recurrence: optional(schedule.recurrence, fromRecurrence),
    nextTimes: schedule.nextUnixMs.map((ms) => new Date(Number(ms))),
    paused: schedule.paused,
    lastId: optional(schedule.lastId, fromId),
    appended: Number(schedule.appended),
    missed: Number(schedule.missed),
    skippedFull: Number(schedule.skippedFull),
    skippedOverlap: Number(schedule.skippedOverlap),
  };
}
