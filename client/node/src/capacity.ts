// Checks capacities, and converts them to and from messages.

import { create } from '@bufbuild/protobuf';
import * as check from './check.js';
import { optional } from './convert.js';
import * as pb from './gen/millstream/v1/stream_service_pb.js';
import type { Capacity, CapacityInfo } from './types.js';

const LIMITS = ['maxLength', 'maxBytes', 'maxUnfinished'] as const;

export function toCapacity(capacity: Capacity): pb.Capacity {
  check.object('capacity', capacity, LIMITS);
  const message = create(pb.CapacitySchema);
  for (const name of LIMITS) message[name] = optional(capacity[name], (value) => check.uint64(name, value));
  return message;
}

export function fromCapacityInfo(info: pb.GetCapacityResponse): CapacityInfo {
  const capacity: Capacity = {};
  for (const name of LIMITS) {
    if (info.capacity?.[name] !== undefined) capacity[name] = Number(info.capacity[name]);
  }
  return { capacity, length: Number(info.length), bytes: Number(info.bytes), unfinished: Number(info.unfinished), full: info.full };
}
