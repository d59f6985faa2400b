// The load of killed.sh: `node killed.mjs compare SECONDS REDIS_ADDRESS ENDPOINTS`. It starts its workers as
// `node killed.mjs SYSTEM SECONDS ADDRESS`. A job counts as finished when its handler ends for the first time.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const NAME = 'jobs';
const CONCURRENCY = 50;
/** The seconds of the table before the kill. */
const BEFORE = 3;

const [role, seconds, ...addresses] = process.argv.slice(2);
const leaseMs = 1000 * Number(seconds);
/** The seconds of the table after the kill. BullMQ can need a lock duration and two intervals. */
const after = 3 * Number(seconds) + 5;

/** @param {number} job */
async function handle(job) {
  await sleep(1000);
  process.send?.(job);
}

/** @param {string} address */
function redis(address) {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
}

/** @typedef {{ held(): Promise<number[]>, close(): Promise<void> }} Filled `held` returns the jobs that the workers have. */
/** @type {Record<string, { fill(address: string, jobs: number[]): Promise<Filled>, work(address: string): Promise<void> }>} */
const systems = {
  BullMQ: {
    async fill(address, jobs) {
      const { Queue } = await import('bullmq');
      const queue = new Queue(NAME, { connection: redis(address) });
      await queue.addBulk(jobs.map((job) => ({ name: 'job', data: job, opts: { jobId: `job-${job}`, removeOnComplete: true } })));
      const held = async () => (await queue.getRanges(['active'], 0, -1)).map((/** @type {string} */ id) => Number(id.slice(4)));
      return { held, close: () => queue.close() };
    },
    async work(address) {
      const { Worker } = await import('bullmq');
      const options = { connection: redis(address), concurrency: CONCURRENCY, lockDuration: leaseMs, stalledInterval: leaseMs };
      new Worker(NAME, (/** @type {{ data: number }} */ job) => handle(job.data), options).on('error', console.error);
    },
  },
  Millstream: {
    async fill(endpoints, jobs) {
      const { Client } = await import('millstream-client');
      const client = new Client({ endpoints });
      await client.createGroup(NAME, 'workers');
      await client.setPolicy(NAME, 'workers', { leaseMs });
      const producer = client.producer(NAME);
      const ids = await Promise.all(jobs.map((job) => producer.append({ job })));
      await producer.close();
      async function held() {
        const found = [];
        for await (const { id } of client.pending(NAME, 'workers')) found.push(jobs[ids.indexOf(id)]);
        return found;
      }
      return { held, close: () => client.close() };
    },
    async work(endpoints) {
      const { Client } = await import('millstream-client');
      const handler = (/** @type {{ fields: { job: string } }} */ entry) => handle(Number(entry.fields.job));
      await new Client({ endpoints }).consume(NAME, 'workers', handler, { concurrency: CONCURRENCY });
    },
  },
};

/**
 * Returns the jobs of each second, the number of jobs that the killed worker had, and the seconds until they were done.
 * @param {string} system
 * @param {string} address
 */
async function measure(system, address) {
  const jobs = Array.from({ length: 2 * CONCURRENCY * (after + 20) }, (_, index) => index + 1);
  const queue = await systems[system].fill(address, jobs);
  /** @type {Map<number, number>} */
  const finished = new Map();
  const start = () => fork(fileURLToPath(import.meta.url), [system, seconds, address])
    .on('message', (job) => finished.has(Number(job)) || finished.set(Number(job), performance.now()));
  const workers = [start(), start()];
  try {
    await Promise.all(workers.map((worker) => once(worker, 'message')));
    // In the middle of a job.
    await sleep(1000 * BEFORE + 2500);
    workers[0].kill('SIGKILL');
    const killedAt = performance.now();
    workers.push(start());
    const held = await queue.held();
    await sleep(killedAt + 1000 * after - performance.now());

    const second = (/** @type {number} */ job) => ((finished.get(job) ?? Infinity) - killedAt) / 1000;
    const counts = Array.from({ length: BEFORE + after }, (_, n) => jobs.filter((job) => Math.floor(second(job)) === n - BEFORE).length);
    // The other worker finishes its jobs within two seconds, and no lease or lock ends before half of its time.
    const lost = held.map(second).filter((time) => time > Math.max(2.5, Number(seconds) / 2));
    return { counts, lost: lost.length, doneAfter: Math.max(...lost) };
  } finally {
    for (const worker of workers) worker.kill('SIGKILL');
    await queue.close();
  }
}

if (role === 'compare') {
  const results = [await measure('BullMQ', addresses[0]), await measure('Millstream', addresses[1])];
  const row = (/** @type {unknown[]} */ ...cells) => console.log(`| ${cells.join(' | ')} |`);
  row('jobs finished in the second that begins at', 'BullMQ, one Redis', 'millstream-client, three nodes');
  console.log('|---|--:|--:|');
  for (let n = 0; n < BEFORE + after; n++) row(`${n - BEFORE} s`, ...results.map(({ counts }) => counts[n]));
  row('jobs of the killed worker', ...results.map(({ lost }) => lost));
  row('seconds until they are done', ...results.map(({ doneAfter }) => (doneAfter < Infinity ? doneAfter.toFixed(1) : `over ${after}`)));
} else {
  process.on('disconnect', () => process.exit());
  await systems[role].work(addresses[0]);
}
