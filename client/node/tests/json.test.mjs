// node/interop/languages/test_abilities.py exchanges JSON entries with the other libraries.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { Batch, DecodeError, Delivery, InvalidArgumentError, jsonFields } from 'millstream-client';

// Only the example depends on zod.
const { z } = createRequire(new URL('../orders-express/', import.meta.url))('zod');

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
  const values = [[1], { a: NaN }, { a: new Set([1]) }, { a: 1n }, { a: Buffer.of(1) }, { a: new Date(NaN) }, { traceparent: '' }, { 'schedule-name': '' }];
  for (const value of values) assert.throws(() => jsonFields(value), InvalidArgumentError);
});

test('null has no field, and undefined is absent', () => {
  const fields = jsonFields({ deadline: null, note: undefined, name: 'null' });
  assert.deepEqual(fields, { name: 'null', 'json-fields': '["deadline"]' });
  assert.deepEqual(Delivery.of(fields).decode(), { deadline: null, name: 'null' });
  // The form of 0.7.0.
  assert.equal(decode('null'), null);
});

test('in a hash, null replaces the earlier value', () => {
  const write = (fields) => String(new Batch().setHashFields('view', fields));
  assert.equal(write(jsonFields({ coupon: null })), write({ 'json-fields': '["coupon"]', coupon: 'null' }));
  assert.match(write(jsonFields({ coupon: null })), /'null'/);
});

test('generated objects return unchanged', () => {
  let seed = 109;
  const below = (count) => (seed = (seed * 48_271) % 2_147_483_647) % count;
  const pick = (choices) => choices[below(choices.length)];
  const text = () => pick(['', 'null', 'true', '7', '1.0', '[1]', '{"a":1}', '"', '\\', '\0', 'Zoë 🌊', '__proto__', '9007199254740993', `n${below(99)}`]);
  const list = (make) => Array.from({ length: below(6) }, make);
  const object = (depth) => Object.fromEntries(list(() => [text(), value(depth)]));
  const scalars = [text, () => null, () => below(2) === 0, () => below(1000) - 500, () => (below(1e9) / 7) * 10 ** (below(60) - 30)];
  const value = (depth) => pick(depth === 0 ? scalars : [...scalars, () => object(depth - 1), () => list(() => value(depth - 1))])();
  for (let round = 0; round < 2000; round++) {
    const original = object(2);
    const delivery = Delivery.of(jsonFields(original));
    assert.deepEqual(delivery.decode(), original);
    for (const [name, content] of Object.entries(original)) assert.equal(Object.hasOwn(delivery.fields, name), content !== null);
  }
});

test("the server's fields reach no model", () => {
  const names = ['schedule-name', 'schedule-planned', 'schedule-missed', ...['stream', 'id', 'group', 'consumer', 'deliveries', 'reason'].map((name) => `dead-letter-${name}`)];
  const delivery = Delivery.of([['job', 'report'], ...names.map((name) => [name, '1'])]);
  assert.deepEqual(delivery.decode(z.strictObject({ job: z.string() }).parse), { job: 'report' });
  assert.deepEqual(Object.keys(delivery.fields), ['job', ...names]);
});

test('the fields of a Redis client get the types of the schema', () => {
  const fields = { version: '2', id: '7', raw: '[1]', either: '1.0', cents: '2.5', paid: 'false', items: '[{"sku":"1"}]', address: '{"zip":"01"}' };
  const order = z.object({
    version: z.literal(2), id: z.string(), raw: z.string(), either: z.union([z.number(), z.string()]), cents: z.number().nullable(),
    paid: z.boolean(), items: z.array(z.object({ sku: z.string() })), address: z.object({ zip: z.string() }),
  });
  assert.deepEqual(
    Delivery.of(fields).decode(z.discriminatedUnion('version', [z.object({ version: z.literal(1) }), order]).parse),
    { version: 2, id: '7', raw: '[1]', either: '1.0', cents: 2.5, paid: false, items: [{ sku: '1' }], address: { zip: '01' } },
  );
  assert.deepEqual(Delivery.of(fields).decode(), fields);
});

test('the issues of a Standard Schema tell the types too', () => {
  const check = (value) => {
    if (typeof value.n === 'number') return value;
    throw Object.assign(new Error('invalid'), { issues: [{ message: 'expected a number', path: [{ key: 'n' }] }] });
  };
  assert.deepEqual(Delivery.of({ n: '1', id: '2' }).decode(check), { n: 1, id: '2' });
});

test('a text is not converted to get around a rule, or if that would change it', () => {
  for (const [text, schema] of [
    ['1.000', z.coerce.string().max(3)], ['0', z.union([z.string(), z.number()]).refine((value) => value !== '0')],
    ['"a"', z.enum(['a'])], ['null', z.number().nullable()], ['', z.number()], ['0x10', z.number()], ['1e999', z.number()],
    ['9007199254740993', z.number()], ['["1"]', z.array(z.number())],
  ]) {
    assert.throws(() => Delivery.of({ value: text }).decode(z.object({ value: schema }).parse), DecodeError, text);
  }
});
