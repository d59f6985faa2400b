// The cluster that test.sh starts, faults of its nodes, and the fixture of the tests.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import net from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client, optionsFromEnv } from 'millstream-client';

export const ENDPOINTS = process.env.MILLSTREAM_ENDPOINTS.split(',');
// Only a failing test waits this long.
const PATIENCE_MS = 40_000;

// Warnings of Node.js, such as those of leaked listeners, fail the tests.
process.removeAllListeners('warning').on('warning', assert.ifError);

export const run = promisify(execFile);
export const cli = async (...words) => (await run(`${process.env.PROGRAMS}/millstream`, words)).stdout;
export const upTo = (count) => [...Array(count).keys()];
export const numbered = (count) => upTo(count).map((n) => ({ n }));
export const startingAt = (node) => [...ENDPOINTS.slice(node - 1), ...ENDPOINTS.slice(0, node - 1)];

export async function all(iterable) {
  const items = [];
  for await (const item of iterable) items.push(item);
  return items;
}

export async function until(condition) {
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(20)) {
    const value = await condition();
    if (value) return value;
  }
  assert.fail(`did not become true: ${condition}`);
}

// A promise with a method that resolves it.
export function gate() {
  const { promise, resolve } = Promise.withResolvers();
  return Object.assign(promise, { open: resolve });
}

// Returns the option `tracing` of a client, and a function for the spans that have ended.
export function recordedSpans() {
  const require = createRequire(new URL('../orders-express/', import.meta.url));
  const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require('@opentelemetry/sdk-trace-node');
  const [tracing, exporter] = [require('@opentelemetry/api'), new InMemorySpanExporter()];
  tracing.trace.disable();
  tracing.trace.setGlobalTracerProvider(new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }));
  return { tracing, spans: () => [...exporter.getFinishedSpans()] };
}

// Waits until there are a leader and two followers.
export const leader = () => until(async () => {
  const nodes = (await cli('cluster', 'status').catch(() => '{}')).trim().split('\n').map((line) => JSON.parse(line));
  return nodes.filter(({ role }) => role === 'follower').length === 2 && nodes.find(({ role }) => role === 'leader')?.node;
});

const fileOf = (node, suffix) => `${process.env.CLUSTER_DIR}/${node}.${suffix}`;
const signalNode = (node, signal) => process.kill(Number(readFileSync(fileOf(node, 'pid'))), signal);

export async function killed(node, during) {
  signalNode(node, 'SIGKILL');
  try {
    await during();
  } finally {
    await until(() => !existsSync(fileOf(node, 'pid')));
    writeFileSync(fileOf(node, 'start'), '');
    await leader();
  }
}

export async function frozen(node, during) {
  signalNode(node, 'SIGSTOP');
  try {
    await during();
  } finally {
    signalNode(node, 'SIGCONT');
  }
}

// Starts a process that is killed at the end of the test `t`.
export function start(t, [program, ...words], options) {
  const child = spawn(program, words, options);
  Object.assign(child, { output: '', ended: once(child, 'close') });
  for (const pipe of [child.stdout, child.stderr]) pipe.on('data', (data) => (child.output += data));
  t.after(() => child.kill('SIGKILL'));
  return child;
}

// A TCP proxy of node 1. `drop` is the direction that it discards: 'requests' or 'responses'. While `down`, it closes new connections.
export async function proxy(t, host = '127.0.0.1') {
  const sockets = new Set();
  const server = net.createServer((front) => {
    if (link.down) return front.destroy();
    const back = net.connect(ENDPOINTS[0].split(':')[1], '127.0.0.1');
    for (const [from, to, direction] of [[front, back, 'requests'], [back, front, 'responses']]) {
      sockets.add(from.setNoDelay());
      from.on('data', (data) => link.drop === direction || to.write(data)).on('error', () => {}).on('close', () => to.destroy());
    }
  });
  await once(server.listen(0, host), 'listening');
  const link = {
    endpoints: `${host}:${server.address().port}`,
    reset({ down = false } = {}) {
      Object.assign(link, { drop: undefined, down });
      for (const socket of sockets) socket.destroy();
    },
  };
  t.after(() => {
    server.close();
    link.reset();
  });
  return link;
}

// Defines a test that gets a client, and a new stream with the group `g`.
export function scenario(name, body) {
  test(name, async (t) => {
    const clients = [];
    const connect = (options) => {
      clients.push(new Client({ ...optionsFromEnv(), timeoutMs: PATIENCE_MS, ...options }));
      return clients.at(-1);
    };
    const [client, stream] = [connect(), randomUUID()];
    const startWorker = (consume, options) => {
      const [controller, errors] = [new AbortController(), []];
      const done = consume({ signal: controller.signal, onError: (error) => errors.push(error), ...options });
      done.catch(() => {});
      return { done, errors, stop: () => (controller.abort(), done) };
    };
    const consume = (handler, options, by = client) => startWorker((all) => by.consume(stream, 'g', handler, all), options);
    const consumeBulk = (size, handler, options, by = client) => startWorker((all) => by.consumeBulk(stream, 'g', size, handler, all), options);
    const group = async () => (await all(client.groups(stream)))[0];
    try {
      await client.createGroup(stream, 'g');
      await body({
        t, client, connect, stream, consume, consumeBulk, group,
        other: `${stream}:other`,
        dead: `${stream}:dead`,
        fill: (count) => client.producer(stream).appendAll(numbered(count)),
        numbers: async (of = stream, options = {}) => (await all(client.range(of, options))).map(({ fields }) => Number(fields.n)),
        policy: (policy) => client.setPolicy(stream, 'g', { leaseMs: 120_000, backoff: { minMs: 0, maxMs: 0 }, ...policy }),
        counters: () => client.getPolicy(stream, 'g'),
        finished: () => until(() => group().then(({ lag, pending }) => lag === 0 && pending === 0)),
      });
    } finally {
      await Promise.all(clients.map((opened) => opened.close()));
    }
  });
}
