// BullMQ: the scenarios below run at the same time, each on a queue of its own, so that a failover interrupts several of them.
// They check only lower bounds of times, since a failover adds seconds.
import assert from 'node:assert/strict';
import { FlowProducer, Queue, QueueEvents, UnrecoverableError, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { Attempts, host, port, range, sorted, TOTAL, unique, until } from './workload.mjs';

/**
 * @typedef {object} Job The part of BullMQ's class that the processors use.
 * @property {string} name
 * @property {{ number: number }} data
 * @property {number} attemptsMade
 * @property {(progress: number) => Promise<void>} updateProgress
 * @property {(line: string) => Promise<number>} log
 * @property {() => Promise<Record<string, number>>} getChildrenValues
 */

const connection = { host, port };
const WAIT_MS = 30_000;
const redis = new Redis(connection);

/** A queue with its events and its workers. */
class Fixture {
  name = unique('jobs');
  /** @type {{ close(): Promise<void> }[]} */
  parts = [];
  queue = this.own(new Queue(this.name, { connection }));
  events = this.own(new QueueEvents(this.name, { connection, lastEventId: '0-0' }));

  /**
   * Ends the program if the part reports an error, and closes the part with the fixture.
   * @template {{ close(): Promise<void>, on(event: 'error', listener: (error: Error) => void): unknown }} T
   * @param {T} part
   */
  own(part) {
    part.on('error', (error) => {
      console.error(error);
      process.exit(1);
    });
    this.parts.unshift(part);
    return part;
  }

  /**
   * @param {(job: Job) => Promise<unknown>} processor
   * @param {object} options
   */
  worker(processor, options = {}) {
    return this.own(new Worker(this.name, processor, { connection, ...options }));
  }

  /**
   * Returns a list to which the job id of each event of this kind is added. Must be called before the first job is added.
   * @param {string} kind
   */
  record(kind) {
    /** @type {string[]} */
    const ids = [];
    this.events.on(kind, (/** @type {{ jobId: string }} */ { jobId }) => ids.push(jobId));
    return ids;
  }

  /** @param {{ waitUntilFinished(events: unknown, ms: number): Promise<unknown> }} job */
  result(job) {
    return job.waitUntilFinished(this.events, WAIT_MS);
  }

  /**
   * Waits until the queue has this number of completed jobs.
   * @param {number} count
   */
  completed(count) {
    return until(`${count} completed jobs`, async () => (await this.queue.getCompletedCount()) === count);
  }

  /** Obliterates the queue and checks that none of its keys is left. */
  async close() {
    for (const part of this.parts) if (part !== this.queue) await part.close();
    await this.queue.obliterate({ force: true });
    // The key of the rate limit stays until it expires.
    await until('the deletion of all keys', async () => (await redis.keys(`bull:${this.name}:*`)).length === 0);
    await this.queue.close();
  }
}

/** @param {Fixture} fixture */
async function retriesDelaysAndEvents(fixture) {
  const { queue } = fixture;
  const [completed, progress] = [fixture.record('completed'), fixture.record('progress')];
  const attempts = new Attempts();
  /** @param {Job} job */
  const double = async (job) => {
    await job.log(`attempt ${job.attemptsMade}`);
    if (attempts.shouldFail(job.data.number)) throw new Error('first attempt');
    await job.updateProgress(100);
    return 2 * job.data.number;
  };
  fixture.worker(double, { concurrency: 4 });
  const jobs = [];
  for (const number of range(TOTAL)) {
    const options = { attempts: 3, backoff: { type: 'exponential', delay: 100 }, delay: number % 2 ? 300 : 0, priority: number % 5 };
    jobs.push(await queue.add('double', { number }, options));
  }
  for (const [number, job] of jobs.entries()) assert.equal(await fixture.result(job), 2 * number);
  assert.deepEqual(attempts.counts, range(TOTAL).map((number) => (number % 3 ? 1 : 2)));
  assert.deepEqual((await queue.getJobLogs(jobs[0].id)).logs, ['attempt 0', 'attempt 1']);
  const delayed = await queue.getJob(jobs[1].id);
  assert(delayed.processedOn >= delayed.timestamp + 300);

  await until('all events', () => completed.length >= TOTAL);
  const ids = sorted(jobs.map((job) => Number(job.id)));
  assert.deepEqual(sorted(completed.map(Number)), ids);
  assert.deepEqual(sorted(progress.map(Number)), ids);

  assert.equal((await queue.clean(0, 10, 'completed')).length, 10);
  assert.equal(await queue.getCompletedCount(), TOTAL - 10);
}

/** @param {Fixture} fixture */
async function prioritiesAndPause(fixture) {
  const { queue } = fixture;
  /** @type {number[]} */
  const order = [];
  await queue.pause();
  fixture.worker(async (job) => order.push(job.data.number));
  const jobs = await queue.addBulk([5, 3, 9, 2, 4].map((number) => ({ name: 'job', data: { number }, opts: { priority: number } })));
  await jobs[2].changePriority({ priority: 1 });
  // Jobs without a priority come first.
  await queue.add('job', { number: 100 });
  await queue.add('job', { number: 101 }, { lifo: true });
  assert.deepEqual([await queue.isPaused(), await queue.getPrioritizedCount(), order], [true, 5, []]);
  await queue.resume();
  await fixture.completed(7);
  assert.deepEqual(order, [101, 100, 9, 2, 3, 4, 5]);
}

/** @param {Fixture} fixture */
async function flows(fixture) {
  const queueName = fixture.name;
  const producer = fixture.own(new FlowProducer({ connection }));
  fixture.worker(async (job) => {
    if (job.name === 'broken') throw new Error('planned failure');
    return job.name === 'leaf' ? job.data.number : Object.values(await job.getChildrenValues()).reduce((a, b) => a + b);
  });
  const leaf = (/** @type {number} */ number) => ({ name: 'leaf', queueName, data: { number } });
  const sum = (/** @type {object[]} */ ...children) => ({ name: 'sum', queueName, children });
  const tree = await producer.add(sum(sum(leaf(1), leaf(2)), sum(leaf(4), leaf(8)), leaf(16)));
  assert.equal(await fixture.result(tree.job), 31);
  assert.equal((await producer.getFlow({ id: tree.job.id, queueName })).children.length, 3);

  const broken = await producer.add(sum({ name: 'broken', queueName, opts: { failParentOnFailure: true } }));
  await assert.rejects(fixture.result(broken.job), /child .* failed/);
}

/** @param {Fixture} fixture */
async function rateLimit(fixture) {
  const started = Date.now();
  await fixture.queue.addBulk(range(8).map((number) => ({ name: 'job', data: { number } })));
  fixture.worker(async () => {}, { concurrency: 8, limiter: { max: 2, duration: 500 } });
  await fixture.completed(8);
  const elapsed = Date.now() - started;
  assert(elapsed >= 3 * 500, `8 jobs in ${elapsed} ms`);
}

/** @param {Fixture} fixture */
async function stalledJob(fixture) {
  const stalled = fixture.record('stalled');
  const job = await fixture.queue.add('job', { number: 1 });
  // This worker takes the job and lets its lock expire.
  const absent = fixture.own(new Worker(fixture.name, null, { connection, lockDuration: 300 }));
  assert.equal((await absent.getNextJob('token')).id, job.id);
  fixture.worker(async () => 'recovered', { stalledInterval: 300 });
  assert.equal(await fixture.result(job), 'recovered');
  await until('the event of the stalled job', () => stalled.length > 0);
  assert.deepEqual(stalled, [job.id]);
}

/** @param {Fixture} fixture */
async function failedJobs(fixture) {
  const { queue } = fixture;
  let repaired = false;
  fixture.worker(async (job) => {
    if (!repaired) throw job.name === 'fatal' ? new UnrecoverableError('fatal') : new Error('temporary');
  });
  const jobs = await queue.addBulk(['fatal', 'temporary'].map((name) => ({ name, data: {}, opts: { attempts: 3 } })));
  for (const job of jobs) await assert.rejects(fixture.result(job), { message: job.name });
  const failed = await Promise.all(jobs.map((/** @type {{ id: string }} */ job) => queue.getJob(job.id)));
  assert.deepEqual(failed.map((job) => job.attemptsMade), [1, 3]);
  repaired = true;
  await queue.retryJobs();
  await fixture.completed(2);
  assert.equal(await queue.getFailedCount(), 0);
}

/** @param {Fixture} fixture */
async function duplicatesAndRemoval(fixture) {
  const { queue } = fixture;
  for (const number of range(3)) {
    await queue.add('job', { number }, { jobId: 'fixed' });
    await queue.add('job', { number }, { deduplication: { id: 'once' } });
  }
  assert.equal(await queue.getWaitingCount(), 2);
  assert.equal((await queue.getJob('fixed')).data.number, 0);
  await queue.remove('fixed');
  assert.equal(await queue.getWaitingCount(), 1);

  const later = await queue.add('job', {}, { delay: 3_600_000 });
  await queue.drain();
  assert.deepEqual([await queue.getWaitingCount(), await later.getState()], [0, 'delayed']);
  await later.promote();
  assert.equal(await later.getState(), 'waiting');

  let processed = 0;
  await queue.addBulk(range(4).map((number) => ({ name: 'job', data: { number } })));
  fixture.worker(async () => {}, { removeOnComplete: { count: 2 } }).on('completed', () => processed++);
  await until('five jobs', () => processed === 5);
  assert.equal(await queue.getCompletedCount(), 2);
}

/** @param {Fixture} fixture */
async function scheduler(fixture) {
  const { queue } = fixture;
  fixture.worker(async () => {});
  await queue.upsertJobScheduler('tick', { every: 200, limit: 3 });
  assert.equal(await queue.getJobSchedulersCount(), 1);
  await fixture.completed(3);
  assert(await queue.removeJobScheduler('tick'));
  assert.deepEqual([await queue.getJobSchedulersCount(), await queue.getDelayedCount()], [0, 0]);
}

const scenarios = [retriesDelaysAndEvents, prioritiesAndPause, flows, rateLimit, stalledJob, failedJobs, duplicatesAndRemoval, scheduler];
await Promise.all(
  scenarios.map(async (scenario) => {
    try {
      const fixture = new Fixture();
      await scenario(fixture);
      await fixture.close();
    } catch (cause) {
      throw new Error(`the scenario ${scenario.name} failed`, { cause });
    }
  }),
);
console.log(`ok: ${scenarios.length} scenarios`);
process.exit(0);
