// A worker of the realistic queue and one of BullMQ. After SIGTERM, they finish their jobs and end.
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'bullmq';
import { shutdownSignal } from 'millstream-client';
import { client, connection, LEASE_MS, record, recordError, recordJob } from './shared.mjs';

const CONCURRENCY = 25;
/** One in this number of jobs fails at its first attempt. */
const FAILS_EVERY = 100;
/** One job in FAILS_EVERY takes this long, so that a kill always interrupts one. */
const SLOW_MS = 4000;
const planned = new Error('a planned failure');

/** @param {'jobs' | 'bullmq'} application @param {Record<string, unknown>} job @param {string} id @param {number} attempt */
async function handle(application, job, id, attempt) {
  if (attempt === 1 && Number(job.number) % FAILS_EVERY === 0) throw planned;
  recordJob(application, job, id);
  if (Number(job.number) % FAILS_EVERY === 1) await sleep(SLOW_MS);
}

// A blocking read must be shorter than the timeout of the socket. Several faults in a row can stall the same job.
const options = { connection, concurrency: CONCURRENCY, lockDuration: LEASE_MS, drainDelay: 1, maxStalledCount: 5 };
const worker = new Worker('mail', (job) => handle('bullmq', job.data, job.id, job.attemptsMade + 1), options);
worker.on('error', (error) => recordError('bullmq', error));
// The queue's retries would hide that an error of the cluster has failed a successful job.
worker.on('failed', (/** @type {unknown} */ _, /** @type {Error} */ error) => {
  if (error !== planned) record('bullmq failed', String(error));
});

await client.consume('jobs', 'workers', (entry) => handle('jobs', entry.fields, entry.id, entry.deliveryCount), {
  concurrency: CONCURRENCY, signal: shutdownSignal(), onError: (error) => error === planned || recordError('jobs', error),
});
await worker.close();
process.exit();
