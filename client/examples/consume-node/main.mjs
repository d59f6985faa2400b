// A producer that appends each line of its input as an order, and a worker that bills the orders.
import { hostname } from 'node:os';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';

import { connect } from './connect.mjs';
import { produce } from './producer.mjs';
import { work } from './worker.mjs';

/**
 * Simulates a payment: an order that ends with "declined" always fails, and one that ends with "busy" fails once.
 * @param {import('./worker.mjs').LeasedEntry} leased
 */
async function bill({ entry, deliveryCount }) {
  const order = entry.fields.find((field) => field.name.toString() === 'order')?.value.toString();
  if (order === undefined) throw new Error('no order');
  if (order.endsWith('declined') || (order.endsWith('busy') && deliveryCount === '1')) throw new Error('payment failed');
  // The acknowledgement must wait until the line is written.
  await new Promise((resolve) => process.stdout.write(`${order}\n`, resolve));
}

const [, , role, endpoints, stream] = process.argv;
if (stream && role === 'produce') {
  const client = connect('StreamService', endpoints);
  const orders = Readable.from(createInterface({ input: process.stdin }));
  for await (const id of orders.map((order) => produce(client, stream, order), { concurrency: 32 })) console.log(id);
  client.close();
} else if (stream && role === 'work') {
  await work(connect('DeliveryService', endpoints), { stream, group: 'billing', consumer: `${hostname()}-${process.pid}` }, bill);
} else {
  console.error('usage: node main.mjs produce|work IP:PORT[,IP:PORT...] STREAM');
  process.exitCode = 2;
}
