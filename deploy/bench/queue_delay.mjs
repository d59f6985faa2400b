// The time from an append to its handler, for queue.sh: `node queue_delay.mjs SYNC_MS GRPC RESP GRPC RESP`, with the addresses of the
// leader and of a follower. Prints a cell on a line for Consume at each of them, and then for XREADGROUP.
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Client } from 'millstream-client';
import { hostAndPort, median, payload } from './meters.mjs';

const WARM_UP_JOBS = 5;
const JOBS = 21;

const [syncMs, ...addresses] = process.argv.slice(2);
const [leader, follower] = [0, 2].map((index) => ({ endpoints: addresses[index], resp: hostAndPort(addresses[index + 1]) }));
const [client, redis] = [new Client({ endpoints: leader.endpoints }), new Redis(leader.resp)];

/**
 * Each starts a worker that knows only `node`, and returns a function that appends at the leader.
 * @type {Record<string, (stream: string, node: typeof leader, handle: () => void) => (body: string) => Promise<unknown>>}
 */
const workers = {
  Consume(stream, { endpoints }, handle) {
    new Client({ endpoints }).consume(stream, 'workers', async () => handle());
    return (body) => client.append(stream, { body });
  },
  XREADGROUP(stream, { resp }, handle) {
    const worker = new Redis(resp);
    (async () => {
      for (;;) {
        const [[, [[id]]]] = await worker.xreadgroup('group', 'workers', 'worker', 'count', 1, 'block', 0, 'streams', stream, '>');
        handle();
        await worker.xack(stream, 'workers', id);
      }
    })();
    return (body) => redis.xadd(stream, '*', 'body', body);
  },
};

for (const [name, start] of Object.entries(workers)) {
  for (const [role, node] of Object.entries({ leader, follower })) {
    const stream = `${name}-${role}`;
    await client.declareQueue(stream, 'workers');
    let handled = Promise.withResolvers();
    const append = start(stream, node, () => handled.resolve(performance.now()));
    const delays = [];
    for (let number = 0; number < WARM_UP_JOBS + JOBS; number++) {
      // The last acknowledgement must be on all disks, and the worker must wait again.
      await sleep(4 * Number(syncMs) + 10);
      handled = Promise.withResolvers();
      const started = performance.now();
      const [handledAt] = await Promise.all([handled.promise, append(payload(number, 1000))]);
      delays.push(handledAt - started);
    }
    const ms = median(delays.slice(WARM_UP_JOBS));
    console.log(`${ms.toFixed(1)} (${(ms / Number(syncMs)).toFixed(2)})`);
  }
}
process.exit();
