// BullMQ: removeOnComplete is turned on for a queue with many old jobs. The script that completes the next job removes them.
import assert from 'node:assert/strict';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { host, port, range, unique } from './workload.mjs';

const OLD = Number(process.env.BACKLOG_SIZE || 12_000);
const BATCH = 1000;

const connection = { host, port };
const redis = new Redis(connection);
const queue = new Queue(unique('jobs'), { connection });
// Without a processor, so that an error of the script reaches this program instead of marking the job as failed.
const worker = new Worker(queue.name, null, { connection, lockDuration: 300_000 });

/**
 * Adds a job and completes it. Returns its id.
 * @param {object} options
 * @returns {Promise<string>}
 */
async function complete(options) {
  const token = unique('token');
  await queue.add('send', {}, options);
  const job = await worker.getNextJob(token);
  await job.moveToCompleted('sent', token, false);
  return job.id;
}

// The old jobs are copies of a real one, because completing each would take most of the time.
const original = await complete({});
const fields = await redis.hgetall(queue.toKey(original));
await queue.remove(original);
const batches = range(Math.ceil(OLD / BATCH)).map((batch) =>
  range(Math.min(BATCH, OLD - batch * BATCH)).map((offset) => `old-${batch * BATCH + offset}`),
);
for (const ids of batches) {
  const pipeline = redis.pipeline();
  for (const id of ids) pipeline.hset(queue.toKey(id), fields);
  pipeline.zadd(queue.toKey('completed'), ...ids.flatMap((id) => [1, id]));
  for (const [error] of await pipeline.exec()) assert.ifError(error);
}
assert.equal(await queue.getCompletedCount(), OLD);

const began = performance.now();
const latest = await complete({ removeOnComplete: { count: 1 } });
const seconds = (performance.now() - began) / 1000;

assert.deepEqual(await queue.getJobCounts('completed', 'active', 'failed'), { completed: 1, active: 0, failed: 0 });
assert.equal(await queue.getJobState(latest), 'completed');
for (const ids of batches) assert.equal(await redis.exists(ids.map((id) => queue.toKey(id))), 0, 'old jobs remained');
await Promise.all([worker.close(), queue.close(), redis.quit()]);
console.log(`ok: ${OLD} old jobs removed in ${seconds.toFixed(2)} s`);
