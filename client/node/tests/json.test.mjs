// node/interop/languages/test_abilities.py exchanges JSON entries with the other libraries.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DecodeError, Delivery, InvalidArgumentError, jsonFields } from 'millstream-client';

const decode = (text) => Delivery.of({ value: text, 'json-fields': '["value"]' }).decode().value;

test('values return with their types', () => {
  const order = { id: '7', cents: 7, large: 1e20, paid: false, note: null, items: [{ id: 'a\\"9007199254740993' }] };
  assert.deepEqual(Delivery.of(jsonFields(order)).decode(), order);
});

test('an integer is not rounded', () => {
  assert.deepEqual(decode('[9007199254740991, 0.12345678901234567891]'), [Number.MAX_SAFE_INTEGER, 0.12345678901234568]);
  for (const text of ['9007199254740993', '{"ids":[-9007199254740993]}']) assert.throws(() => decode(text), DecodeError);
});

test('what JSON would lose is refused', () => {
  for (const value of [[1], { a: NaN }, { a: new Set([1]) }, { a: 1n }, { a: Buffer.of(1) }, { traceparent: '' }]) assert.throws(() => jsonFields(value), InvalidArgumentError);
});
