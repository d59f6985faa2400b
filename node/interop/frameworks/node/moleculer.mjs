// Moleculer channels: 30 messages; every third fails once and is claimed again. One more always fails and becomes a dead letter.
import assert from 'node:assert/strict';
import channels from '@moleculer/channels';
import moleculer from 'moleculer';
import { Attempts, host, port, range, sorted, TOTAL, unique, until } from './workload.mjs';

const POISON = -1;

const channel = unique('orders');
const consumerOptions = { minIdleTime: 500, claimInterval: 20, processingAttemptsInterval: 100 };
const adapter = { type: 'Redis', options: { redis: { host, port, consumerOptions } } };
const broker = new moleculer.ServiceBroker({ logLevel: 'error', middlewares: [channels.Middleware({ adapter })] });
const attempts = new Attempts();
// Sets, because a failover lasts longer than minIdleTime, so that a message may be claimed although it did not fail.
/** @type {Set<number>} */
const done = new Set();
/** @type {Set<number>} */
const dead = new Set();
broker.createService({
  name: 'shipping',
  channels: {
    [channel]: {
      maxRetries: 5,
      maxInFlight: 10,
      deadLettering: { enabled: true, queueName: `${channel}-dead` },
      /** @param {{ number: number }} message */
      async handler({ number }) {
        if (number === POISON || attempts.shouldFail(number)) throw new Error('planned failure');
        done.add(number);
      },
    },
    [`${channel}-dead`]: (/** @type {{ number: number }} */ { number }) => dead.add(number),
  },
});

await broker.start();
for (const number of [POISON, ...range(TOTAL)]) await broker.sendToChannel(channel, { number });
await until('all messages', () => done.size === TOTAL && dead.size > 0);
await broker.stop();
assert.deepEqual(sorted(done), range(TOTAL));
assert.deepEqual([...dead], [POISON]);
console.log(`ok: ${done.size} handled in ${attempts.total()} attempts, and a dead letter`);
process.exit(0);
