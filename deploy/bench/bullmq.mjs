// Load on BullMQ, for compare.sh: `node bullmq.mjs HOST:PORT CONCURRENCY SECONDS`. For that time, a producer keeps one worker
// supplied with jobs that do nothing. Prints the jobs per second, 0 in place of a latency, and the number of jobs.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';

/** The number of jobs that are added together. */
const BATCH = 100;
/** The producer pauses while this number of jobs is unfinished. */
const BACKLOG = 300;

const [address, concurrency, seconds] = process.argv.slice(2);
const [host, port] = address.split(':');
const connection = { host, port: Number(port) };
const name = `bench-${randomUUID()}`;
const batch = Array(BATCH).fill({ name: 'job', data: { text: 'x'.repeat(100) }, opts: { removeOnComplete: true } });

const queue = new Queue(name, { connection });
const worker = new Worker(name, async () => {}, { connection, concurrency: Number(concurrency) });
for (const part of [queue, worker]) {
  part.on('error', (/** @type {Error} */ error) => {
    console.error(error);
    process.exit(1);
  });
  await part.waitUntilReady();
}
let added = 0;
let completed = 0;
worker.on('completed', () => completed++);

const started = performance.now();
while (performance.now() < started + 1000 * Number(seconds)) {
  await queue.addBulk(batch);
  added += BATCH;
  while (added - completed >= BACKLOG) await once(worker, 'completed');
}
while (completed < added) await once(worker, 'completed');
const elapsed = (performance.now() - started) / 1000;

await worker.close();
await queue.obliterate();
await queue.close();
console.log(`${Math.round(completed / elapsed)} 0 ${completed}`);
