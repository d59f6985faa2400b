// The workers: `worker.js totals` keeps the total of each order, and `worker.js reports` has work each night.
import { shutdownSignal } from 'millstream-client';
import { addToTotal, report } from './handlers.js';
import { connect, DEAD_LETTERS, EVENTS, NIGHTS, provider } from './shop.js';

const POLICY = { leaseMs: 10_000, backoff: { minMs: 1000, maxMs: 60_000 }, maxDeliveries: 5, deadLetterStream: DEAD_LETTERS };
const GROUPS = {
  totals: { stream: EVENTS, handler: addToTotal, policy: { ...POLICY, orderingKey: 'order' } },
  reports: { stream: NIGHTS, handler: report, policy: POLICY },
};

const group = process.argv[2];
if (group !== 'totals' && group !== 'reports') throw new Error('usage: worker.js totals|reports');
const { stream, handler, policy } = GROUPS[group];
const client = connect();
await client.createGroup(stream, group);
await client.setPolicy(stream, group, policy);
await client.consume(stream, group, (delivery) => handler(client, delivery), { concurrency: 8, handlerTimeoutMs: 60_000, signal: shutdownSignal() });
await Promise.all([client.close(), provider.shutdown()]);
