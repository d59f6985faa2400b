// What the programs for Node.js share: payloads, the use of CPU and disk by servers, and the longest wait of another client.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { Redis } from 'ioredis';

/** The unit of the times in /proc. */
const TICK_MICROS = 10_000;
const PROBE_PAUSE_MS = 20;
/** Payloads are parts of this text. It is random and long, so that compression cannot reduce the bytes that a server writes. */
const text = isMainThread ? randomBytes(24 << 20).toString('base64') : '';

/** @param {number} number @param {number} bytes */
export function payload(number, bytes) {
  const start = (number * bytes) % (text.length - bytes);
  return text.slice(start, start + bytes);
}

/**
 * Returns a function that chooses one of `count` tenants at random, from 1. The sequence is the same in each run.
 * @param {number} count
 * @param {(tenant: number) => number} share
 */
export function tenants(count, share = (tenant) => 1 / tenant) {
  let total = 0;
  let seed = 1;
  const sums = Array.from({ length: count }, (_, index) => (total += share(index + 1)));
  return () => {
    seed = (seed * 48_271) % 0x7fff_ffff;
    const chosen = (total * seed) / 0x7fff_ffff;
    return 1 + sums.findIndex((sum) => chosen < sum);
  };
}

/** @param {string} address */
export function hostAndPort(address) {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
}

/**
 * Sends `count` commands in pipelines of 500, and fails if one is refused.
 * @param {any} redis
 * @param {number} count
 * @param {(index: number) => (string | number)[]} command
 */
export async function pipelined(redis, count, command) {
  for (let first = 0; first < count; first += 500) {
    const commands = Array.from({ length: Math.min(500, count - first) }, (_, index) => command(first + index));
    for (const [error] of await redis.pipeline(commands).exec()) if (error) throw error;
  }
}

/**
 * Returns a function that tells the CPU time in µs and the written bytes of these processes since this call.
 * @param {string[]} pids
 */
export function meter(pids) {
  function read() {
    const sum = { micros: 0, bytes: 0 };
    for (const pid of pids) {
      // Unlike the times of the threads, these include threads that have ended.
      const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13);
      sum.micros += TICK_MICROS * (Number(user) + Number(system));
      sum.bytes += Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
    }
    return sum;
  }
  const before = read();
  return () => {
    const { micros, bytes } = read();
    return { micros: micros - before.micros, bytes: bytes - before.bytes };
  };
}

/** Formats a rate, and the µs of CPU time per entry. @param {{ rate: number, client: number, servers: number }} costs */
export function costCell({ rate, client, servers }) {
  const text = (/** @type {number} */ value) => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });
  return `${text(rate)} (${text(client)}, ${text(servers)})`;
}

/** The lower one if their count is even. @param {number[]} numbers */
export function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[(numbers.length - 1) >> 1];
}

/**
 * Starts a client that sends PING and appends to a stream of its own. It has its own thread, so that the load does not delay it. Returns
 * a function that stops the client and tells its longest wait in ms. Refused attempts count as waiting.
 * @param {string} address
 */
export async function startProbe(address) {
  const thread = new Worker(new URL(import.meta.url), { workerData: address });
  await once(thread, 'message');
  return async () => {
    thread.postMessage('stop');
    const [longest] = await once(thread, 'message');
    await thread.terminate();
    return Number(longest);
  };
}

if (!isMainThread) {
  const redis = new Redis(hostAndPort(workerData));
  await redis.ping();
  let longest = 0;
  /** @type {number | undefined} */
  let waitsSince;
  const waited = () => Math.max(longest, waitsSince === undefined ? 0 : performance.now() - waitsSince);
  parentPort?.on('message', () => parentPort?.postMessage(waited())).postMessage('ready');
  for (;;) {
    waitsSince ??= performance.now();
    const replies = await Promise.allSettled([redis.ping(), redis.xadd('probe', 'MAXLEN', '~', 100, '*', 'field', 'value')]);
    longest = waited();
    if (replies.every(({ status }) => status === 'fulfilled')) waitsSince = undefined;
    await sleep(PROBE_PAUSE_MS);
  }
}
