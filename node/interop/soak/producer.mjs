// Adds work at fixed rates until SIGTERM, and reads old events. A line of input asks for more: `jobs 5000` or `events 200`.
import { open } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import { tenants } from './meters.mjs';
import {
  ATTEMPTS, BACKOFF_MS, client, connection, every, LEASE_MS, now, payload, persist, record, recordError, recordJob,
} from './shared.mjs';

// The realistic queue of deploy/bench/queue.mjs.
const tenant = tenants(1000);
const policy = { leaseMs: LEASE_MS, backoff: { minMs: BACKOFF_MS, maxMs: 60_000 }, maxDeliveries: ATTEMPTS, deadLetterStream: 'dead' };
await client.createGroup('jobs', 'workers');
await client.setPolicy('jobs', 'workers', { ...policy, fairnessField: 'tenant' });
await client.createGroup('orders', 'billing');
await client.setPolicy('orders', 'billing', policy);
const producer = client.producer('jobs');

const defaultJobOptions = { attempts: ATTEMPTS, backoff: { type: 'exponential', delay: BACKOFF_MS }, removeOnComplete: true };
const queue = new Queue('mail', { connection, defaultJobOptions }).on('error', (error) => recordError('bullmq', error));

/** @type {string[]} */
const eventIds = [];
/** @type {Record<string, (job: { number: number, body: string }) => Promise<unknown>>} */
const send = {
  jobs: (job) => producer.append({ ...job, tenant: tenant() }).catch((error) => {
    // Only these have no key.
    if (String(error).startsWith('OutcomeUnknownError')) record('unknown', 'jobs', job.number);
    throw error;
  }),
  go: (job) => client.append('orders', job, { key: `order-${job.number}` }),
  bullmq: (job) => queue.add('job', job, { jobId: `job-${job.number}` }),
  events: async (job) => eventIds.push(await client.append('events', job, { key: `event-${job.number}` })),
};
/** The next number for each application. @type {Record<string, number>} */
const numbers = { jobs: 0, bullmq: 0, go: 0, events: 0 };

/** @param {import('./shared.mjs').Application} application */
async function addOne(application) {
  const [number, began] = [numbers[application]++, now()];
  await persist(application, () => send[application]({ number, body: payload(application, number) }));
  record('added', application, number, began);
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

createInterface(process.stdin).on('line', async (line) => {
  const [application, count] = line.split(' ');
  if (application === 'events') {
    for (let added = 0; added < Number(count); added += 20) await Promise.all([add('events', 20), sleep(400)]);
  } else {
    for (let added = 0; added < Number(count); added += 500) await Promise.all([add('jobs', 500), add('bullmq', 25), sleep(400)]);
  }
});
await Promise.all([
  every(250, () => add('jobs', 10)), every(400, () => add('bullmq', 1)), every(400, () => add('go', 1)),
  every(1000, () => add('events', 1)), every(10_000, readOldEvent), every(250, probeMachine),
]);
process.exit();
