// The handlers of the two groups.
import { Batch, type Client, type Delivery } from 'millstream-client';
import { REPORTS, toEvent, TOTALS } from './shop.js';

/** The ordering key lets only one handler work on an order, and the batch is stored with the acknowledgement. */
export async function addToTotal(client: Client, delivery: Delivery): Promise<Batch> {
  const { order, cents, position } = delivery.decode(toEvent);
  // A handler that runs during a rebuild can still store an old total, so the first item starts anew.
  const [total = 0] = position > 0 ? Object.values(await client.getHash(TOTALS, { names: [order] })) : [];
  return new Batch().setHashFields(TOTALS, [[order, Number(total) + cents]]);
}

export async function report(client: Client): Promise<Batch> {
  const totals = Object.values(await client.getHash(TOTALS));
  return new Batch().append(REPORTS, { orders: totals.length, cents: totals.reduce((sum, cents) => sum + Number(cents), 0) });
}
