// The conversions of the settings of streams and groups. These tests need no server.

import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';

// The package does not export these modules.
const require = createRequire(createRequire(import.meta.url).resolve('millstream-client'));
const { create, ScalarType } = require('@bufbuild/protobuf');
const settings = require('./settings.js');
const patterns = require('./gen/millstream/v1/defaults_service_pb.js');
const pb = require('./gen/millstream/v1/delivery_service_pb.js');
const streams = require('./gen/millstream/v1/stream_service_pb.js');

/** A message in which each field, also one that is added later, has a value of its own. */
function sample(schema) {
  if (schema === pb.FieldConditionSchema) {
    return create(schema, { field: Buffer.from('kind'), test: { case: 'equals', value: Buffer.of(255) } });
  }
  const message = create(schema);
  for (const field of schema.fields) {
    const scalars = {
      [ScalarType.BOOL]: true,
      [ScalarType.UINT32]: field.number,
      [ScalarType.UINT64]: BigInt(field.number),
      [ScalarType.STRING]: field.name,
      [ScalarType.BYTES]: Buffer.from(field.name),
    };
    const value = field.message ? sample(field.message) : field.enum?.values.at(-1).number ?? scalars[field.scalar];
    message[field.localName] = field.fieldKind === 'list' ? [value] : value;
  }
  return message;
}

const policyInfo = (policy) => settings.fromPolicyInfo(create(pb.GetPolicyResponseSchema, { policy }));

test('each field survives a round trip', () => {
  const policy = sample(pb.PolicySchema);
  assert.deepEqual(settings.toPolicy(policyInfo(policy).policy), policy);
  const response = sample(streams.GetCapacityResponseSchema);
  assert.deepEqual(settings.toCapacity(settings.fromCapacityInfo(response).capacity), response.capacity);
  const item = sample(patterns.PatternDefaultsSchema);
  assert.deepEqual(settings.toDefaults(settings.fromPatternDefaults(item).defaults), item.defaults);
});

test('each setting of a stream is returned, and can be sent again', () => {
  const config = sample(streams.StreamConfigSchema);
  const returned = settings.fromStreamSettings({ config });
  assert.deepEqual(Object.keys(returned), streams.StreamConfigSchema.fields.map((field) => field.localName));
  for (const { localName } of streams.ConfigureStreamRequestSchema.fields.filter((field) => field.localName in returned)) {
    assert.deepEqual(settings.toChanges({ [localName]: returned[localName] }), { [localName]: config[localName] });
  }
});

test('unspecified and unknown references are read as not named', () => {
  for (const references of [0, 99]) {
    const config = create(streams.StreamConfigSchema, { retention: { references } });
    assert.deepEqual(settings.fromStreamSettings({ config }).retention, {});
  }
});

test('results have numbers and strings, and neither absent options nor a header', () => {
  for (const policy of [{}, { leaseMs: 5, orderingKey: 'key', rateLimit: { entries: 1, periodMs: 2 } }]) {
    assert.deepEqual(policyInfo(settings.toPolicy(policy)).policy, policy);
  }
  assert.equal(policyInfo(undefined).policy, undefined);
  const info = settings.fromPolicyInfo(sample(pb.GetPolicyResponseSchema));
  assert.deepEqual([info.inFlight, info.paused, 'header' in info], [4, true, false]);
});

test('an update names the options that it sets or removes', () => {
  const { policy, update } = settings.toUpdate({ jitterPercent: 5, filter: null, leaseMs: undefined });
  assert.deepEqual(update, [pb.PolicyOption.JITTER, pb.PolicyOption.FILTER]);
  assert.deepEqual(policyInfo(policy).policy, { jitterPercent: 5 });
});

test('an error names the property', () => {
  for (const [policy, message] of [
    [{ lease: 1 }, /policy\.lease: is unknown/],
    [{ leaseMs: null }, /leaseMs: must be an integer/],
    [{ backoff: 5 }, /backoff: must be a plain object/],
    [{ backoff: { minMs: 1 } }, /backoff\.maxMs: must be an integer/],
    [{ rateLimit: { entries: 1, periodMs: 1, field: 1 } }, /rateLimit\.field: must be a string/],
    [{ filter: {} }, /filter: must be an array/],
  ]) {
    assert.throws(() => settings.toPolicy(policy), message);
  }
});
