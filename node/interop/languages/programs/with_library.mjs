// The producer and the worker of the scenario, with the TypeScript library.
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';

import { Client, shutdownSignal } from 'millstream-client';

function bill({ fields: { order }, deliveryCount }) {
  if (order.endsWith('declined') || (order.endsWith('busy') && deliveryCount === 1)) throw new Error('payment failed');
  console.log(order);
}

const [, , role, endpoints, stream] = process.argv;
const client = new Client({ endpoints: endpoints.split(','), timeoutMs: 60_000 });
if (role === 'produce') {
  const orders = Readable.from(createInterface({ input: process.stdin }));
  for await (const id of orders.map((order) => client.append(stream, { order }), { concurrency: 32 })) console.log(id);
} else {
  await client.consume(stream, 'billing', bill, { concurrency: 5, signal: shutdownSignal() });
}
await client.close();
