// A queue with a fixed number of unfinished jobs, for queue.sh: `node queue_unfinished.mjs SYSTEM LOADS WARM_UP SECONDS ROUNDS ADDRESSES
// PID...`. LOADS is a list of JOBS:BYTES. Prints a line for each load: the jobs per second, a tab, and the cell of the table.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { costCell, median, meter, payload } from './meters.mjs';

const [system, loads, warmUp, seconds, rounds, addresses, ...pids] = process.argv.slice(2);

/** @typedef {{ add: (number: string, body: string) => Promise<unknown>, close: () => Promise<unknown> }} Queue */
/**
 * Each creates a queue, and starts its worker. `add` returns when a majority of the nodes has the job on disk.
 * @type {Record<string, (name: string, handlers: number, handle: (number: string, body: string) => void) => Promise<Queue>>}
 */
const systems = {
  async Millstream(name, handlers, handle) {
    const { Client } = await import('millstream-client');
    const client = new Client({ endpoints: addresses });
    await client.declareQueue(name, 'workers', { deleteFinished: true });
    const [producer, stop] = [client.producer(name), new AbortController()];
    const handler = async (/** @type {{ fields: Record<string, string> }} */ { fields }) => handle(fields.number, fields.body);
    const worker = client.consume(name, 'workers', handler, { concurrency: handlers, signal: stop.signal });
    return {
      add: (number, body) => producer.append({ number, body }),
      async close() {
        stop.abort();
        await worker;
        await client.close();
      },
    };
  },
  async RabbitMQ(name, handlers, handle) {
    const { connect } = await import('amqplib');
    // RabbitMQ recommends two connections, so that it can slow down the producer without holding up the acknowledgements.
    const connections = await Promise.all([0, 1].map(() => connect(`amqp://${addresses}`, { noDelay: true })));
    const [producer, worker] = [await connections[0].createConfirmChannel(), await connections[1].createChannel()];
    // The node that gets this call becomes the leader of the queue.
    await producer.assertQueue(name, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
    // Our worker also begins with twice its handlers.
    await worker.prefetch(2 * handlers);
    await worker.consume(name, (/** @type {{ properties: { messageId: string }, content: Buffer }} */ job) => {
      handle(job.properties.messageId, job.content.toString());
      worker.ack(job);
    });
    return {
      add: (messageId, body) => new Promise((resolve, reject) => {
        const confirm = (/** @type {Error | null} */ error) => (error ? reject(error) : resolve(undefined));
        producer.sendToQueue(name, Buffer.from(body), { persistent: true, messageId }, confirm);
      }),
      async close() {
        await worker.close();
        await Promise.all(connections.map((connection) => connection.close()));
      },
    };
  },
};

/** @param {string} name @param {number} unfinished @param {number} bytes */
async function measure(name, unfinished, bytes) {
  /** By the numbers of the jobs that have not reached the handler. @type {Map<string, (value?: unknown) => void>} */
  const awaited = new Map();
  const counts = { added: 0, finished: 0, wrong: 0 };
  const queue = await systems[system](name, unfinished, (number, body) => {
    awaited.get(number)?.();
    if (!awaited.delete(number) || body.length !== bytes) counts.wrong++;
  });
  let isStopped = false;
  const producers = Array.from({ length: unfinished }, async () => {
    while (!isStopped) {
      const number = counts.added++;
      const handled = new Promise((resolve) => awaited.set(String(number), resolve));
      await Promise.all([queue.add(String(number), payload(number, bytes)), handled]);
      counts.finished++;
    }
  });
  await sleep(1000 * Number(warmUp));
  const [client, servers, first, rates] = [meter([String(process.pid)]), meter(pids), counts.finished, /** @type {number[]} */ ([])];
  while (rates.length < Number(rounds)) {
    const [before, started] = [counts.finished, performance.now()];
    await sleep(1000 * Number(seconds));
    rates.push((1000 * (counts.finished - before)) / (performance.now() - started));
  }
  const jobs = counts.finished - first;
  const costs = { rate: median(rates), client: client().micros / jobs, servers: servers().micros / jobs };
  isStopped = true;
  await Promise.all(producers);
  await queue.close();
  assert(jobs > 0, 'no job was finished');
  assert.equal(counts.wrong, 0, 'jobs were repeated or damaged');
  console.error(`${system}, ${unfinished} unfinished jobs of ${bytes} bytes: ${rates.map(Math.round).join(', ')} jobs per second`);
  console.log(`${costs.rate}\t${costCell(costs)}`);
}

for (const [index, load] of loads.split(',').entries()) {
  const [unfinished, bytes] = load.split(':').map(Number);
  await measure(`jobs-${index}`, unfinished, bytes);
}
process.exit();
