// The two groups, and their handlers.
import { Batch, type Client, type Delivery } from 'millstream-client';
import { EVENTS, NIGHTS, REPORTS, toEvent, TOTALS } from './shop.js';

const WORKER = { concurrency: 8, handlerTimeoutMs: 60_000 };

/** A total needs every event, so this group has no limit of deliveries and no dead letters. */
export async function keepTotals(client: Client, signal: AbortSignal): Promise<void> {
  await client.createGroup(EVENTS, 'totals');
  await client.setPolicy(EVENTS, 'totals', { leaseMs: 10_000, orderingKey: 'order' });
  await client.consume(EVENTS, 'totals', (delivery) => addToTotal(client, delivery), { ...WORKER, signal });
}

export async function writeReports(client: Client, signal: AbortSignal): Promise<void> {
  await client.declareQueue(NIGHTS, 'reports', { deleteFinished: true });
  await client.consume(NIGHTS, 'reports', () => report(client), { ...WORKER, signal });
}

/** The ordering key lets only one handler work on an order, and the batch is stored with the acknowledgement. */
export async function addToTotal(client: Client, delivery: Delivery): Promise<Batch> {
  const { order, cents } = delivery.decode(toEvent);
  const [total = 0] = Object.values(await client.getHash(TOTALS, { names: [order] }));
  return new Batch().setHashFields(TOTALS, [[order, Number(total) + cents]]);
}

async function report(client: Client): Promise<Batch> {
  const totals = Object.values(await client.getHash(TOTALS));
  return new Batch().append(REPORTS, { orders: totals.length, cents: totals.reduce((sum, cents) => sum + Number(cents), 0) });
}
