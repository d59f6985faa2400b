// Runs after the producer has ended. Reads all events, most of them from the object store, and records what the queues still have.
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import { client, connection, now, record, recordError, recordJob } from './shared.mjs';

/** Enough for a lease to expire, and for BullMQ to find a stalled job. */
const DRAIN_SECONDS = 180;

for await (const entry of client.range('events')) recordJob('events', entry.fields, entry.id);

const queue = new Queue('mail', { connection }).on('error', (error) => recordError('bullmq', error));
for (const end = now() + DRAIN_SECONDS; ; await sleep(1000)) {
  const { value: group } = await client.groups('jobs')[Symbol.asyncIterator]().next();
  let jobs = Math.max(group.lag + group.pending, (await client.info('jobs')).length);
  for await (const letter of client.range('dead')) console.error(`dead letter ${++jobs}:`, letter.fields);
  const bullmq = await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed');
  if (jobs + bullmq === 0 || now() > end) {
    record('left', { jobs, bullmq });
    process.exit();
  }
}
