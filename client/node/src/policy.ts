// Checks policies, and converts them to and from messages.

import { isUtf8 } from 'node:buffer';
import { create } from '@bufbuild/protobuf';
import * as check from './check.js';
import { asBuffer, fromBytes, optional, toBytes } from './convert.js';
import { invalid } from './errors.js';
import * as pb from './gen/millstream/v1/delivery_service_pb.js';
import type { Condition, Policy, PolicyChanges, PolicyInfo, Value } from './types.js';

const OPTIONS: Record<keyof Policy, pb.PolicyOption> = {
  leaseMs: pb.PolicyOption.LEASE,
  backoff: pb.PolicyOption.BACKOFF,
  jitterPercent: pb.PolicyOption.JITTER,
  maxDeliveries: pb.PolicyOption.MAX_DELIVERIES,
  deadLetterStream: pb.PolicyOption.DEAD_LETTER_STREAM,
  orderingKey: pb.PolicyOption.ORDERING_KEY,
  maxInFlight: pb.PolicyOption.MAX_IN_FLIGHT,
  maxInFlightPerConsumer: pb.PolicyOption.MAX_IN_FLIGHT_PER_CONSUMER,
  maxInFlightPerTenant: pb.PolicyOption.MAX_IN_FLIGHT_PER_TENANT,
  circuitBreaker: pb.PolicyOption.CIRCUIT_BREAKER,
  filter: pb.PolicyOption.FILTER,
  rateLimit: pb.PolicyOption.RATE_LIMIT,
  priorityField: pb.PolicyOption.PRIORITY_FIELD,
  fairnessField: pb.PolicyOption.FAIRNESS_FIELD,
  lookahead: pb.PolicyOption.LOOKAHEAD,
};
const NAMES = Object.keys(OPTIONS) as (keyof Policy)[];
const NUMBERS = [
  'leaseMs', 'jitterPercent', 'maxDeliveries', 'maxInFlight', 'maxInFlightPerConsumer', 'maxInFlightPerTenant', 'lookahead',
] as const;
const FIELD_NAMES = ['orderingKey', 'priorityField', 'fairnessField'] as const;

export function toPolicy(policy: Policy): pb.Policy {
  check.object('policy', policy, NAMES);
  const message = create(pb.PolicySchema, {
    deadLetterStream: optional(policy.deadLetterStream, (stream) => check.text('deadLetterStream', stream)),
    filter: optional(policy.filter, (filter) => check.list('filter', filter).map(toCondition)),
    backoff: optional(policy.backoff, (backoff) => {
      const { minMs, maxMs } = check.object('backoff', backoff, ['minMs', 'maxMs']);
      return { minMs: check.uint64('backoff.minMs', minMs), maxMs: check.uint64('backoff.maxMs', maxMs) };
    }),
    circuitBreaker: optional(policy.circuitBreaker, (breaker) => {
      const { failures, pauseMs } = check.object('circuitBreaker', breaker, ['failures', 'pauseMs']);
      return { failures: check.uint64('circuitBreaker.failures', failures), pauseMs: check.uint64('circuitBreaker.pauseMs', pauseMs) };
    }),
    rateLimit: optional(policy.rateLimit, (limit) => {
      check.object('rateLimit', limit, ['entries', 'periodMs', 'field', 'burst']);
      return {
        entries: check.uint64('rateLimit.entries', limit.entries),
        periodMs: check.uint64('rateLimit.periodMs', limit.periodMs),
        field: optional(limit.field, (field) => Buffer.from(check.text('rateLimit.field', field))),
        burst: optional(limit.burst, (burst) => check.uint64('rateLimit.burst', burst)),
      };
    }),
  });
  for (const name of NUMBERS) message[name] = optional(policy[name], (value) => check.uint64(name, value));
  for (const name of FIELD_NAMES) message[name] = optional(policy[name], (value) => Buffer.from(check.text(name, value)));
  return message;
}

export function toUpdate(changes: PolicyChanges): { policy: pb.Policy; update: pb.PolicyOption[] } {
  check.object('changes', changes, NAMES);
  const update = NAMES.filter((name) => changes[name] !== undefined).map((name) => OPTIONS[name]);
  // With an empty list, the server would replace the whole policy.
  if (update.length === 0) throw invalid('changes', 'at least one option is needed');
  return { policy: toPolicy(present(changes) as Policy), update };
}

export function emitWarnings({ stream, group }: { stream: string; group: string }, { warnings }: pb.SetPolicyResponse): void {
  for (const warning of warnings) process.emitWarning(`the policy of the group ${group} of ${stream}: ${warning}`, 'MillstreamWarning');
}

function toCondition(condition: Condition): pb.FieldCondition {
  check.object('filter', condition, ['field', 'equals', 'oneOf', 'prefix', 'exists']);
  const message = create(pb.FieldConditionSchema, { field: Buffer.from(check.text('filter.field', condition.field)) });
  if (Object.keys(condition).length !== 2) throw invalid('filter', 'a condition needs exactly one of equals, oneOf, prefix and exists');
  if ('equals' in condition) {
    message.test = { case: 'equals', value: toBytes('filter.equals', condition.equals) };
  } else if ('prefix' in condition) {
    message.test = { case: 'prefix', value: toBytes('filter.prefix', condition.prefix) };
  } else if ('oneOf' in condition) {
    const values = check.list('filter.oneOf', condition.oneOf).map((value) => toBytes('filter.oneOf', value));
    message.test = { case: 'oneOf', value: create(pb.FieldValuesSchema, { values }) };
  } else {
    if (condition.exists !== true) throw invalid('filter.exists', 'must be true');
    message.test = { case: 'exists', value: true };
  }
  return message;
}

export function fromPolicyInfo(info: pb.GetPolicyResponse): PolicyInfo {
  return {
    policy: optional(info.policy, fromPolicy),
    paused: info.paused,
    circuitOpen: info.circuitOpen,
    rateLimited: info.rateLimited,
    inFlight: Number(info.inFlight),
    ready: Number(info.ready),
    inBackoff: Number(info.inBackoff),
    held: Number(info.held),
    dead: Number(info.dead),
    waiting: Number(info.waiting),
    deferred: Number(info.deferred),
    failed: Number(info.failed),
    leasesExpired: Number(info.leasesExpired),
    deadLettered: Number(info.deadLettered),
    redriven: Number(info.redriven),
    filtered: Number(info.filtered),
  };
}

function fromPolicy(message: pb.Policy): Policy {
  const { deadLetterStream, filter, backoff, circuitBreaker, rateLimit } = message;
  const policy: Policy = {
    deadLetterStream,
    filter: filter.length > 0 ? filter.map(fromCondition) : undefined,
    backoff: backoff && { minMs: Number(backoff.minMs), maxMs: Number(backoff.maxMs) },
    circuitBreaker: circuitBreaker && { failures: Number(circuitBreaker.failures), pauseMs: Number(circuitBreaker.pauseMs) },
    rateLimit: rateLimit && present({
      entries: Number(rateLimit.entries),
      periodMs: Number(rateLimit.periodMs),
      field: optional(rateLimit.field, fromBytes),
      burst: optional(rateLimit.burst, Number),
    }),
  };
  for (const name of NUMBERS) policy[name] = optional(message[name], Number);
  for (const name of FIELD_NAMES) policy[name] = optional(message[name], fromBytes);
  return present(policy);
}

function fromCondition({ field: name, test }: pb.FieldCondition): Condition {
  const field = fromBytes(name);
  const value = (bytes: Uint8Array): Value => (isUtf8(bytes) ? fromBytes(bytes) : asBuffer(bytes));
  switch (test.case) {
    case 'equals': return { field, equals: value(test.value) };
    case 'prefix': return { field, prefix: value(test.value) };
    case 'oneOf': return { field, oneOf: test.value.values.map(value) };
    default: return { field, exists: true };
  }
}

/** Returns a copy without the properties that are undefined or null. */
function present<T extends object>(object: T): T {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined && value !== null)) as T;
}
