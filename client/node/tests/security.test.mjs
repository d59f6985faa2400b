// All tests use TLS, a client certificate and a user. These ones vary them.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { Batch, optionsFromEnv, UnavailableError } from 'millstream-client';
import { cli, ENDPOINTS, proxy, run, scenario, start, until } from './support.mjs';

scenario('a user needs its password and permissions', async ({ connect, stream, other, policy, consume, numbers }) => {
  await policy();
  writeFileSync('password', 'pass:wörd\n', { mode: 0o600 });
  await cli('users', 'set', '--add-password-file', 'password', 'shop', 'on', `~${stream}`, '+xadd');
  const env = { ...process.env, MILLSTREAM_USER: 'shop', MILLSTREAM_PASSWORD_FILE: 'password' };
  const append = () => run('node', ['-e', `new (require('millstream-client').Client)().append('${stream}', { n: 0 })`], { env });
  await append();
  for (const encoding of ['utf8', 'utf16le']) {
    writeFileSync('password', '\ufeffpass:wörd\r\n', encoding);
    await append();
  }
  for (const [text, cause] of [['one\ntwo\n', /more than one line/], ['wörd', /not valid/], ['a\0', /zero byte/], ['a \n', /trailing/]]) {
    writeFileSync('password', text, 'latin1');
    await assert.rejects(append(), cause);
  }
  const shop = connect({ user: 'shop', password: 'pass:wörd' });
  const name = 'AccessDeniedError';
  await assert.rejects(shop.append(other, { n: 1 }), { name, reason: 'PERMISSION_DENIED' });
  await assert.rejects(consume(() => {}, {}, shop).done, { name, reason: 'PERMISSION_DENIED' });
  for (const login of [{ user: 'shop', password: 'wrong' }, { user: undefined, password: undefined }]) {
    await assert.rejects(connect(login).append(stream, { n: 1 }), { name, reason: 'UNAUTHENTICATED' });
  }
  assert.deepEqual(await numbers(), [0, 0, 0]);
});

scenario('a password file is read again after a refusal', async ({ connect, stream, policy, fill, consume, finished }) => {
  await policy();
  writeFileSync('rotated', 'old\n', { mode: 0o600 });
  await cli('users', 'set', 'rotating', 'on', '>old', '>new', '~*', '+@all');
  const { env } = process;
  process.env = { ...env, MILLSTREAM_USER: 'rotating', MILLSTREAM_PASSWORD_FILE: 'rotated' };
  const options = optionsFromEnv();
  process.env = env;
  const worker = consume(() => {}, {}, connect(options));
  await fill(1);
  await finished();
  writeFileSync('rotated', 'new\n');
  await cli('users', 'set', 'rotating', '<old');
  await connect(options).append(stream, { n: 1 });
  await finished();
  await assert.rejects(connect({ ...options, password: 'wrong' }).info(stream), { reason: 'UNAUTHENTICATED' });
  await Promise.all([assert.rejects(worker.done, { reason: 'UNAUTHENTICATED' }), cli('users', 'set', 'rotating', '<new')]);
});

scenario('a batch without a permission releases its entry and ends the worker', async (fixture) => {
  const { connect, other, dead, policy, fill, consume, counters, finished, numbers } = fixture;
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(3);
  await cli('users', 'set', 'worker', 'on', '>secret', '~*', '+xreadgroup', '+xack', '+xfail', '+xextend', '+xadd');
  const copy = () => consume(({ fields }) => new Batch().append(other, fields), {}, connect({ user: 'worker', password: 'secret' }));
  await assert.rejects(copy().done, /AccessDeniedError.*multi/);
  assert.deepEqual([(await counters()).inFlight, await numbers(dead)], [0, []]);
  await cli('users', 'set', 'worker', '+multi');
  copy();
  await finished();
  assert.deepEqual(await numbers(other), [0, 1, 2]);
});

scenario('so does a batch that the node does not understand', async ({ dead, policy, fill, consume, counters, numbers }) => {
  await policy({ maxDeliveries: 1, deadLetterStream: dead });
  await fill(3);
  // An older node ignores the fields that it does not know, and sees an empty operation.
  const batch = new Batch();
  batch.operations.push({});
  await assert.rejects(consume(() => batch).done, /one of its choices/);
  assert.deepEqual([(await counters()).inFlight, await numbers(dead)], [0, []]);
});

scenario('both sides check the certificate of the other', async ({ t, connect, stream }) => {
  const { ca, cert, key } = optionsFromEnv().tls;
  const info = (options) => connect({ endpoints: ENDPOINTS[0], timeoutMs: 6000, ...options }).info(stream);
  const unnamed = await proxy(t, '127.0.0.2');
  await Promise.all([
    assert.rejects(info({ tls: { cert, key } }), /UnavailableError.*certificate/),
    assert.rejects(info({ endpoints: unnamed.endpoints }), /UnavailableError.*127.0.0.2 is not in the cert's list/),
    assert.rejects(info({ tls: { ca } }), UnavailableError),
    assert.rejects(info({ tls: undefined }), UnavailableError),
  ]);
});

scenario('certificate files are read again for a new connection', async ({ connect, policy, fill, consume, finished }) => {
  await policy();
  await fill(1);
  const { ca, cert, key } = optionsFromEnv().tls;
  writeFileSync('ca.pem', cert);
  const worker = consume(() => {}, {}, connect({ tls: { caFile: 'ca.pem', cert, key } }));
  await until(() => worker.errors.length > 0);
  writeFileSync('ca.pem', `\ufeff${ca}`, 'utf16le');
  await finished();
});

scenario('a CA file works as Windows saves it, also as a buffer', async ({ connect, stream }) => {
  const { ca, cert, key } = optionsFromEnv().tls;
  for (const encoding of ['utf8', 'utf16le']) {
    const content = Buffer.from(`\ufeff${ca.replaceAll('\n', '\r\n')}`, encoding);
    writeFileSync('windows.pem', content);
    for (const tls of [{ caFile: 'windows.pem' }, { ca: content }]) assert.equal((await connect({ tls: { ...tls, cert, key } }).info(stream)).groups, 1);
  }
});

scenario('http_proxy is not used for loopback, and an error names it without its password', async ({ t, stream, numbers }) => {
  const asked = new Set();
  const mock = createServer().on('connect', ({ url }, socket) => asked.add(url) && socket.end('HTTP/1.1 403 Forbidden\r\n\r\n'));
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  t.after(() => mock.close());
  const address = `127.0.0.1:${mock.address().port}`;
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/proxy/i.test(name)));
  const append = (options) => run('node', ['-e', `
    const { Client, optionsFromEnv } = require('millstream-client');
    new Client({ ...optionsFromEnv(), ...${JSON.stringify(options)} }).append('${stream}', { n: 0 }).catch((e) => console.log(e.message))`,
  ], { env: { ...env, http_proxy: `http://user:secret@${address}` } });
  await append({});
  const { stdout } = await append({ endpoints: 'node.invalid', timeoutMs: 2000 });
  assert.deepEqual([await numbers(), [...asked]], [[0], ['node.invalid:7420']]);
  assert.match(stdout, new RegExp(`through the proxy ${address}.*refused`));
  assert.doesNotMatch(stdout, /secret|undefined/);
});

scenario('a client waits for a starting node without TLS and users, and recognises its ports', async ({ t, connect }) => {
  const probes = [createServer(), createServer()];
  await Promise.all(probes.map((probe) => once(probe.listen(0, '127.0.0.1'), 'listening')));
  const [endpoints, redis] = probes.map((probe) => `127.0.0.1:${probe.address().port}`);
  await Promise.all(probes.map((probe) => once(probe.close(), 'close')));
  const flags = ['--data-dir', 'plain', '--listen', endpoints, '--peer-listen', '127.0.0.1:0', '--resp-listen', redis];
  start(t, [`${process.env.PROGRAMS}/millstream-node`, ...flags], { env: {} });
  assert.match(await connect({ endpoints, tls: undefined, user: undefined, password: undefined }).append('a', { n: 0 }), /^\d+-0$/);
  const info = (options) => connect({ timeoutMs: 6000, ...options }).info('a');
  await Promise.all([
    assert.rejects(info({ endpoints: redis, tls: undefined }), /port for Redis clients/),
    assert.rejects(info({ endpoints: redis }), /port for Redis clients/),
    assert.rejects(info({ endpoints }), /the port does not use TLS/),
  ]);
});
