// A producer and a slow worker on BullMQ: `node bullmq.mjs PORT QUEUE`. Each line of the output is an event as a JSON array.
// A line of input drains the queue. When the input ends, the producer stops and the worker becomes fast. The program ends when the
// queue is empty.
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const BACKLOG = 150;
const [port, name] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: Number(port) };
const report = (event, job) => console.log(JSON.stringify([event, job.data.number ?? null, job.id]));

const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
const kinds = [{}, { priority: 5 }, { delay: 3_000 }];
const backlog = Array.from({ length: BACKLOG }, (_, number) => ({ name, data: { number }, opts: kinds[number % kinds.length] }));
for (const job of await queue.addBulk(backlog)) report('added', job);

process.stdin.on('data', async () => {
  await queue.drain(true);
  console.log(JSON.stringify(['drained', 0, null]));
});

const work = async (job) => {
  report('processed', job);
  if (!process.stdin.readableEnded) await sleep(300);
};
const worker = new Worker(name, work, { connection, lockDuration: 5_000, stalledInterval: 1_000, maxStalledCount: 100 });
worker.on('completed', (job) => report('completed', job));
// A job that is deleted while it runs cannot be completed.
worker.on('error', (error) => console.error(error.message));

for (let number = BACKLOG; !process.stdin.readableEnded; number++) {
  report('added', await queue.add(name, { number }));
  await sleep(100);
}
while (await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'prioritized')) await sleep(100);
await worker.close();
await queue.close();
