// The business logic.
import { randomUUID } from 'node:crypto';
import { Batch, Reject, type Delivery } from 'millstream-client';
import { config } from './config.js';

interface Order {
  orderId: string;
  customer: string;
  items: { sku: string; price: number; quantity: number }[];
}

export class BadRequest extends Error {
  readonly status = 400;
}

/** Returns the order with its properties in a fixed sequence, so that a repeated request gives the same entry. Throws BadRequest. */
export function parseOrder(body: unknown): Order {
  const { orderId = randomUUID(), customer, items } = (body ?? {}) as Record<string, unknown>;
  if (typeof orderId !== 'string' || !/^[\w-]{1,64}$/.test(orderId)) throw new BadRequest('orderId: 1 to 64 of A-Z a-z 0-9 _ -');
  if (typeof customer !== 'string' || customer === '') throw new BadRequest('customer must be a text');
  if (!Array.isArray(items) || items.length === 0) throw new BadRequest('items must be a list with an item');
  return { orderId, customer, items: items.map(parseItem) };
}

function parseItem(item: unknown): Order['items'][number] {
  const { sku, price, quantity } = (item ?? {}) as Order['items'][number];
  if (typeof sku !== 'string' || !Number.isFinite(price) || price < 0 || !Number.isInteger(quantity) || quantity < 1) {
    throw new BadRequest('each item needs a sku, a price and a quantity');
  }
  return { sku, price, quantity };
}

/** The handler of the worker. It can run twice for an order, so a real payment needs `orderId` as its idempotency key. */
export function confirm({ id, fields }: Delivery): Batch {
  const { orderId, items } = parseOrder(JSON.parse(fields.data ?? '{}'));
  if (items.some(({ sku }) => sku === 'discontinued')) throw new Reject('there is no such article any more');
  if (Math.random() < config.failureRate) throw new Error('the payment service does not answer');
  const total = items.reduce((sum, { price, quantity }) => sum + price * quantity, 0);
  return new Batch().append(config.confirmed, { orderId, entry: id, total }, { maxLength: config.maxLength });
}
