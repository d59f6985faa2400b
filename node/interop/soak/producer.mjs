// Adds work at fixed rates until SIGTERM, and reads old events. Each line of input is a number of further jobs to add as a backlog.
import { open } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import { shutdownSignal } from 'millstream-client';
import { tenants } from './meters.mjs';
import { ATTEMPTS, BACKOFF_MS, client, connection, LEASE_MS, now, payload, record, recordError, recordJob } from './shared.mjs';

// The realistic queue of deploy/bench/queue.mjs.
const tenant = tenants(1000);
await client.createGroup('jobs', 'workers');
await client.setPolicy('jobs', 'workers', {
  leaseMs: LEASE_MS, backoff: { minMs: BACKOFF_MS, maxMs: 60_000 }, maxDeliveries: ATTEMPTS, deadLetterStream: 'dead',
  fairnessField: 'tenant',
});
const producer = client.producer('jobs');

const defaultJobOptions = { attempts: ATTEMPTS, backoff: { type: 'exponential', delay: BACKOFF_MS }, removeOnComplete: true };
const queue = new Queue('mail', { connection, defaultJobOptions }).on('error', (error) => recordError('bullmq', error));

/** @type {string[]} */
const eventIds = [];
/** @type {Record<string, (job: { number: number, body: string }) => Promise<unknown>>} */
const send = {
  jobs: (job) => producer.append({ ...job, tenant: tenant() }),
  bullmq: (job) => queue.add('job', job, { jobId: `job-${job.number}` }),
  events: async (job) => eventIds.push(await client.append('events', job, { key: `event-${job.number}` })),
};
/** The next number for each application. @type {Record<string, number>} */
const numbers = JSON.parse(process.argv[2]);

/** Retries after any error; the judge decides whether that was allowed. @param {import('./shared.mjs').Application} application */
async function addOne(application) {
  const [number, began] = [numbers[application]++, now()];
  for (;;) {
    try {
      await send[application]({ number, body: payload(application, number) });
      return record('added', application, number, began);
    } catch (error) {
      recordError(application, error);
      // Only these have no key.
      if (application === 'jobs' && String(error).startsWith('OutcomeUnknownError')) record('unknown', application, number);
      await sleep(500);
    }
  }
}

/** @param {import('./shared.mjs').Application} application @param {number} count */
const add = (application, count) => Promise.all(Array.from({ length: count }, () => addOne(application)));

async function readOldEvent() {
  const id = eventIds[Math.floor(Math.random() * eventIds.length)];
  if (!id) return;
  try {
    const { value: entry } = await client.range('events', { start: id, end: id })[Symbol.asyncIterator]().next();
    recordJob('events', entry?.fields ?? { number: -1 }, id, 'read');
  } catch (error) {
    recordError('events', error);
  }
}

const probe = await open('probe', 'w');
/** Measures the machine without Millstream. Like a commit, this waits for other threads and for the disk. */
async function probeMachine() {
  const began = now();
  await probe.write(payload('jobs', began), 0);
  await probe.datasync();
  record('probe', began);
}

const stop = shutdownSignal();
/** @param {number} ms @param {() => Promise<unknown>} action */
async function every(ms, action) {
  // The jitter keeps the loops from meeting in the same order for minutes, which would shift the latencies.
  while (!stop.aborted) await Promise.all([action(), sleep(ms * (0.5 + Math.random()))]);
}

createInterface(process.stdin).on('line', async (line) => {
  for (let added = 0; added < Number(line); added += 500) await Promise.all([add('jobs', 500), add('bullmq', 25), sleep(400)]);
});
await Promise.all([
  every(250, () => add('jobs', 10)), every(400, () => add('bullmq', 1)), every(1000, () => add('events', 1)),
  every(10_000, readOldEvent), every(250, probeMachine),
]);
process.exit();
