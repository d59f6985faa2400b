import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import * as imported from 'millstream-client';
import { all, cli, run, scenario, start, until } from './support.mjs';

const require = createRequire(import.meta.url);

test('import and require return the same classes', () => {
  const required = require('millstream-client');
  assert.equal(typeof required.Client, 'function');
  for (const [name, value] of Object.entries(required)) assert.equal(imported[name], value, name);
});

test('the package has the version of the programs', async () => {
  assert.equal(require('millstream-client/package.json').version, (await cli('--version')).trim().split(' ').at(-1));
});

test('the types resolve in both module systems, and refuse mistakes', async () => {
  const source = `
    import { Batch, Client, Wait, type MillstreamError } from 'millstream-client';
    const client = new Client();
    export const id: Promise<string> = client.append('a', { text: 'a', number: 1, bytes: Buffer.of(1) }, { key: 'k' });
    client.consume('a', 'g', (entry) => new Batch().append('b', entry.raw).append('b', entry.fields).append('b', new Map([['a', 1]])));
    client.consumeBulk('a', 'g', 100, (entries) => entries[0].fail(new Wait(1, 'closed', { holdTenant: true })));
    // @ts-expect-error
    client.append('a', { nested: {} });
    // @ts-expect-error
    export const misspelt = (error: MillstreamError) => error.reason === 'GUARD_FAILD';`;
  const files = ['types.mts', 'types.cts'];
  for (const file of files) writeFileSync(file, source);
  const flags = ['--noEmit', '--strict', '--module', 'node16', '--types', 'node'];
  await run('../orders-express/node_modules/.bin/tsc', [...flags, ...files]).catch((error) => assert.fail(error.stdout));
});

scenario('the examples of the README run and end', async ({ t, client }) => {
  const examples = [...readFileSync('node_modules/millstream-client/README.md', 'utf8').matchAll(/```js\n(.*?)```/gs)];
  const outputs = [
    /^\d+-0\n$/, /^billed c-17\n$/, /^invoicing \d+-0\n$/, /^3 entries, 350 cents\n$/, /^sent in delivery 1\n$/,
    /^5002\n$/, /^.*4999.*\n.*4998.*\n$/,
    /^false true\nthe last id is now \d+-\d\n$/, /^604800000\nuploads:\* { maxUnfinished: 10000 }\n$/,
  ];
  assert.equal(examples.length, outputs.length);
  for (const [index, [, source]] of examples.entries()) {
    const example = start(t, ['node', '--input-type=module', '-e', source]);
    if (source.includes('consume')) {
      await until(() => example.output);
      example.kill('SIGTERM');
    }
    assert.deepEqual(await example.ended, [0, null], example.output);
    assert.match(example.output, outputs[index]);
  }
  assert.deepEqual((await all(client.groups('orders'))).map(({ pending }) => pending), [0, 0]);
  assert.deepEqual([(await client.info('invoices')).length, (await all(client.scheduled('reminders'))).length], [1, 1]);
});
