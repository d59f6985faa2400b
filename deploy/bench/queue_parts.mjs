// The loads of queue.sh that show one cost each: `node queue_parts.mjs LOAD SECONDS ROUNDS ADDRESS PID`. Prints a row of the table.
import assert from 'node:assert/strict';
import { Redis } from 'ioredis';
import { hostAndPort, median, meter, payload, pipelined, startProbe, tenants } from './meters.mjs';

const TENANTS = 1000;
const BACKLOG = 200_000;
/** A group that needs longer for the backlog is judged by what it has delivered until then. */
const DRAIN_MS_MAX = 30_000;
const GROUPS = 5000;
const CAPPED_BYTES = 50e6;
/** The payload for the capped stream, once to warm up and once for the measurement. */
const APPENDED_BYTES = 250e6;

const [load, seconds, rounds, address, pid] = process.argv.slice(2);
const redis = new Redis(hostAndPort(address));

/**
 * Lets two streams take turns at `work`, which returns its number of operations. Returns the ratio of their CPU times, and the medians.
 * @param {string[]} streams
 * @param {(stream: string) => Promise<number>} work
 */
async function compare(streams, work) {
  const costs = streams.map(() => /** @type {number[]} */ ([]));
  for (let round = 0; round < Number(rounds); round++) {
    for (const [index, stream] of streams.entries()) {
      const used = meter([pid]);
      const operations = await work(stream);
      costs[index].push(used().micros / operations);
      console.error(`${stream}: ${operations} operations, ${costs[index][round].toFixed(1)} µs each`);
    }
  }
  const [first, second] = costs.map(median);
  return `${(first / second).toFixed(2)} (${first.toFixed(1)} and ${second.toFixed(1)} µs)`;
}

/** @param {number} bytes */
async function capped(bytes) {
  const [length, count] = [CAPPED_BYTES / bytes, APPENDED_BYTES / bytes];
  const append = () => pipelined(redis, count, (n) => ['xadd', 'capped', 'MAXLEN', length, '*', 'body', payload(n, bytes)]);
  await append();
  const used = meter([pid]);
  await append();
  assert.equal(await redis.xlen('capped'), length);
  const factor = used().bytes / APPENDED_BYTES;
  return `bytes written per payload byte: a stream capped at 50 MB, entries of ${bytes / 1000} kB | ${factor.toFixed(1)}`;
}

/** Each returns the description and the result. @type {Record<string, () => Promise<string>>} */
const loads = {
  async tenants() {
    const streams = { unequal: tenants(TENANTS), equal: tenants(TENANTS, () => 1) };
    for (const [stream, tenant] of Object.entries(streams)) {
      await pipelined(redis, BACKLOG, (n) => ['xadd', stream, '*', 'tenant', tenant(), 'body', payload(n, 1000)]);
    }
    const result = await compare(Object.keys(streams), async (stream) => {
      await redis.xgroup('create', stream, 'workers', 0);
      await redis.xgroup('policy', stream, 'workers', 'lease', 600_000, 'fairby', 'tenant');
      let delivered = 0;
      for (const end = performance.now() + DRAIN_MS_MAX; delivered < BACKLOG && performance.now() < end;) {
        const reply = await redis.xreadgroup('group', 'workers', 'worker', 'count', 100, 'block', 10_000, 'streams', stream, '>');
        assert(reply, `only ${delivered} entries were delivered`);
        delivered += await redis.xack(stream, 'workers', reply[0][1].map((/** @type {string[]} */ [id]) => id));
      }
      await redis.xgroup('destroy', stream, 'workers');
      return delivered;
    });
    return `CPU time of a delivery with FAIRBY: unequal tenants, to equal ones | ${result}`;
  },
  async groups() {
    const streams = ['with-policy', 'without-policy'];
    for (const stream of streams) await pipelined(redis, GROUPS, (n) => ['xgroup', 'create', stream, `group-${n}`, 0, 'mkstream']);
    await redis.xgroup('policy', streams[0], 'group-0', 'lease', 60_000);
    const result = await compare(streams, async (stream) => {
      let appended = 0;
      for (const end = performance.now() + 1000 * Number(seconds); performance.now() < end; appended += 500) {
        await pipelined(redis, 500, () => ['xadd', stream, '*', 'type', 'order']);
      }
      return appended;
    });
    return `CPU time of an append with 5,000 groups: one policy, to none | ${result}`;
  },
  'capped-1k': () => capped(1000),
  'capped-8k': () => capped(8000),
};

const stopProbe = await startProbe(address);
console.log(`| ${await loads[load]()} | ${Math.round(await stopProbe()).toLocaleString('en')} |`);
process.exit();
