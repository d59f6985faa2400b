// Run with `npm test`. `startNode` starts a new node.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Batch, Client, DecodeError, Delivery, jsonFields } from 'millstream-client';
import { startNode } from 'millstream-client/testing';
import { addItem, createApp } from './app.js';
import { addToTotal } from './handlers.js';
import { TOTALS } from './shop.js';

const node = await startNode();
const client = new Client({ endpoints: node.endpoints });
after(() => client.close().then(node.stop));
await createApp(client);

const event = (request: string) => ({ order: '7', request, position: 1, article: 'tea', cents: 250 });

void test('an order has at most five items, and a repeated request adds nothing', async () => {
  for (const request of 'aabcde') assert.equal(await addItem(client, event(request)), undefined);
  assert.equal(await addItem(client, event('f')), 'the order is full');
});

void test('an item is added to the total', async () => {
  await client.commit(new Batch().setHashFields(TOTALS, { 7: 100 }));
  assert.deepEqual(await addToTotal(client, Delivery.of(jsonFields(event('a')))), new Batch().setHashFields(TOTALS, { 7: 350 }));
});

void test('another kind of entry is refused', () => assert.rejects(addToTotal(client, Delivery.of({ order: '7' })), DecodeError));
