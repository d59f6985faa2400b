// The realistic queue of queue.sh: `node queue.mjs SYSTEM BACKLOG WARM_UP SECONDS ROUNDS ADDRESS ENDPOINTS ATTACH PID...`. ADDRESS is
// for Redis clients, and the first PID is that of the leader. Prints one line with the figures of a row, and then checks the jobs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { hostAndPort, median, meter, payload, pipelined, startProbe, tenants } from './meters.mjs';

const NAME = 'jobs';
const TENANTS = 1000;
/** Only this number of the largest tenants have a backlog. The jobs of the others show the latency behind it. */
const BACKLOG_TENANTS = 500;
const JOB_BYTES = 1000;
/** One in this number of jobs fails at its first attempt. */
const FAILS_EVERY = 100;
const CONCURRENCY = 50;
const LEASE_MS = 30_000;
const BACKOFF_MS = 100;
const ATTEMPTS = 5;
/** At the highest rate, the producer keeps this number of jobs unfinished besides the backlog. */
const WINDOW = 300;
const BATCH_MIN = 100;
const BATCH_MAX = 1000;

const [system, ...rest] = process.argv.slice(2);
const [backlog, warmUp, seconds, rounds] = rest.slice(0, 4).map(Number);
const [address, endpoints, attach, ...pids] = rest.slice(4);
const say = (/** @type {string} */ text) => console.error(`${system} behind ${backlog}: ${text}`);

/** @typedef {{ number: number, tenant: number, body: string }} Job */
/**
 * @typedef {object} System
 * @property {(jobs: Job[]) => Promise<unknown>} add
 * @property {(jobs: Job[]) => Promise<unknown>} fill The fastest way to add jobs.
 * @property {() => () => Promise<unknown>} work Starts the worker, and returns a function that stops it.
 * @property {() => Promise<{ unfinished: number, dead: number, stored: number }>} count
 */

/** @type {Record<string, () => Promise<System>>} */
const systems = {
  async BullMQ() {
    const { Queue, Worker } = await import('bullmq');
    const connection = hostAndPort(address);
    const queue = new Queue(NAME, { connection });
    const opts = { attempts: ATTEMPTS, backoff: { type: 'exponential', delay: BACKOFF_MS }, removeOnComplete: true };
    const add = (/** @type {Job[]} */ jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data, opts })));
    return {
      add,
      fill: add,
      work() {
        const handler = async (/** @type {{ data: Job }} */ { data }) => handle(data.number, data.body);
        const worker = new Worker(NAME, handler, { connection, concurrency: CONCURRENCY, lockDuration: LEASE_MS });
        worker.on('error', console.error);
        return () => worker.close();
      },
      async count() {
        const [unfinished, dead, completed] = await Promise.all([queue.count(), queue.getFailedCount(), queue.getCompletedCount()]);
        return { unfinished, dead, stored: unfinished + completed };
      },
    };
  },
  async Millstream() {
    const { Client } = await import('millstream-client');
    const [client, redis] = [new Client({ endpoints }), new Redis(hostAndPort(address))];
    await redis.call('xdefaults', 'set', NAME, 'retention', 'maxlen', 0, 'acked');
    await client.createGroup(NAME, 'workers');
    await client.setPolicy(NAME, 'workers', {
      leaseMs: LEASE_MS, backoff: { minMs: BACKOFF_MS, maxMs: 60_000 }, maxDeliveries: ATTEMPTS, deadLetterStream: 'dead',
      fairnessField: 'tenant',
    });
    const producer = client.producer(NAME);
    return {
      add: (jobs) => producer.appendAll(jobs),
      fill: (jobs) => pipelined(redis, jobs.length, (index) => ['xadd', NAME, '*', ...Object.entries(jobs[index]).flat()]),
      work() {
        const stop = new AbortController();
        const handler = async (/** @type {{ fields: Record<string, string> }} */ { fields }) => handle(Number(fields.number), fields.body);
        const onError = (/** @type {unknown} */ error) => error === planned || console.error(String(error));
        const worker = client.consume(NAME, 'workers', handler, { concurrency: CONCURRENCY, signal: stop.signal, onError });
        return () => (stop.abort(), worker);
      },
      async count() {
        const { value: group } = await client.groups(NAME)[Symbol.asyncIterator]().next();
        return { unfinished: group.lag + group.pending, dead: await redis.xlen('dead'), stored: await redis.xlen(NAME) };
      },
    };
  },
};

const planned = new Error('a planned failure');
/** How often the handler has had each job, by its number. @type {number[]} */
const attempts = [];
/** The measured jobs that have not reached the handler, with the times at which they were due. @type {Map<number, number>} */
const awaited = new Map();
/** @type {number[]} */
const latencies = [];
const counts = { finished: 0, retried: 0, repeated: 0, damaged: 0 };
const unfinished = () => attempts.length - counts.finished;
let wake = () => {};

/** @param {number} number @param {string} body */
function handle(number, body) {
  const dueAt = awaited.get(number);
  if (dueAt !== undefined) latencies.push(performance.now() - dueAt);
  awaited.delete(number);
  if (body !== payload(number, JOB_BYTES)) counts.damaged++;
  const needed = number % FAILS_EVERY === 0 ? 2 : 1;
  if (++attempts[number] < needed) throw planned;
  if (attempts[number] > needed) counts.repeated++;
  else counts.finished++;
  if (attempts[number] === 2 && needed === 2) counts.retried++;
  wake();
}

const [anyTenant, largeTenant] = [tenants(TENANTS), tenants(BACKLOG_TENANTS)];

/** @param {number} count @param {() => number} tenant @returns {Job[]} */
function create(count, tenant) {
  return Array.from({ length: count }, () => {
    const number = attempts.push(0) - 1;
    return { number, tenant: tenant(), body: payload(number, JOB_BYTES) };
  });
}

/** Waits until `isDone` holds, but at most `ms`. @param {() => boolean | Promise<boolean>} isDone @param {number} ms */
async function until(isDone, ms) {
  for (const end = performance.now() + ms; !(await isDone()) && performance.now() < end;) await sleep(20);
}

/** Brings the backlog to its size. @param {System} queue */
async function fill(queue) {
  for (let missing = backlog - unfinished(); missing > 0; missing -= BATCH_MAX) {
    await queue.fill(create(Math.min(missing, BATCH_MAX), largeTenant));
  }
}

/** Adds a job for each finished one, so that the backlog keeps its size. Returns a function that ends this. @param {System} queue */
function replaceFinished(queue) {
  let isStopped = false;
  const producing = (async () => {
    while (!isStopped) {
      const room = backlog + WINDOW - unfinished();
      if (room < BATCH_MIN) await new Promise((resolve) => (wake = () => resolve(undefined)));
      else await queue.add(create(Math.min(room, BATCH_MAX), anyTenant));
    }
  })();
  return () => {
    isStopped = true;
    wake();
    return producing;
  };
}

/** @param {System} queue */
async function measureHighestRate(queue) {
  const stopProducer = replaceFinished(queue);
  await sleep(1000 * warmUp);
  const attached = attach ? spawn('bash', ['-c', `exec ${attach} ${pids[0]}`], { stdio: ['ignore', 2, 2] }) : undefined;
  const detached = attached && once(attached, 'exit');
  const [leader, all, first] = [meter(pids.slice(0, 1)), meter(pids), counts.finished];
  const rates = [];
  for (let round = 0; round < rounds; round++) {
    const [before, started, used] = [counts.finished, performance.now(), meter(pids.slice(0, 1))];
    await sleep(1000 * seconds);
    const jobs = counts.finished - before;
    rates.push((1000 * jobs) / (performance.now() - started));
    say(`${rates[round].toFixed()} jobs per second, ${(used().micros / jobs).toFixed()} µs of the leader`);
  }
  // Checkpoints are rarer than rounds, so the costs are those of all rounds together.
  const [jobs, used] = [counts.finished - first, [leader(), all()]];
  attached?.kill('SIGINT');
  await Promise.all([stopProducer(), detached]);
  assert(jobs > 0, 'no job was finished');
  const rate = median(rates);
  return { rate, costs: [...used.map(({ micros }) => micros / jobs), ...used.map(({ bytes }) => bytes / jobs / JOB_BYTES)] };
}

/**
 * Adds `rate` jobs a second, and returns percentiles of the latency in ms. It counts from the time at which a job was due, so that a slow
 * append also counts for the jobs that it holds up.
 * @param {System} queue
 * @param {number} rate
 */
async function measureLatency(queue, rate) {
  /** A job that is still waiting after its round counts with its age, which makes the percentiles from there on lower bounds. */
  const ages = /** @type {number[]} */ ([]);
  for (let round = 0; round < rounds; round++) {
    if (unfinished() < backlog) {
      // The worker could be faster than the filling.
      await stopWorker();
      await fill(queue);
      stopWorker = queue.work();
    }
    await sleep(500);
    const started = performance.now();
    for (let added = 0; performance.now() < started + 1000 * seconds;) {
      const jobs = create(Math.floor(((performance.now() - started) * rate) / 1000) - added, anyTenant);
      for (const { number, tenant } of jobs) {
        added++;
        if (backlog === 0 || tenant > BACKLOG_TENANTS) awaited.set(number, started + (1000 * added) / rate);
      }
      await (jobs.length > 0 ? queue.add(jobs) : sleep(1));
    }
    await until(() => awaited.size === 0, 1000);
    for (const dueAt of awaited.values()) ages.push(performance.now() - dueAt);
    awaited.clear();
  }
  const all = [...latencies, ...ages].sort((a, b) => a - b);
  say(`the latency of ${all.length} jobs, of which ${ages.length} were not reached`);
  return [0.5, 0.99, 0.999].map((share) => {
    const ms = all[Math.floor(share * all.length)];
    if (ms === undefined) return '–';
    const digits = ms < 9.95 ? 1 : 0;
    const text = ms.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
    return ages.some((age) => age <= ms) ? `>${text}` : text;
  });
}

const queue = await systems[system]();
const stopProbe = await startProbe(address);
await fill(queue);
say(`ready after ${(performance.now() / 1000).toFixed()} s; the leader is process ${pids[0]}`);
let stopWorker = queue.work();
const { rate, costs } = await measureHighestRate(queue);
const percentiles = await measureLatency(queue, rate / 2);
console.log(rate, ...costs, ...percentiles, await stopProbe());

if (backlog === 0) await until(() => unfinished() === 0, 10_000);
await stopWorker();
// The retention needs some time.
await until(async () => (await queue.count()).stored <= unfinished(), 10_000);
const left = backlog === 0 ? 0 : unfinished();
assert.equal(unfinished(), left, 'jobs have not reached the handler');
const { finished, retried, ...faults } = counts;
assert.deepEqual({ ...faults, ...(await queue.count()) }, { repeated: 0, damaged: 0, unfinished: left, dead: 0, stored: left });
say(`${finished} jobs were finished once and deleted, ${retried} of them after a failure`);
process.exit();
