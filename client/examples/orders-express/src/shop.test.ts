// Run with `npm test`. `startNode` starts a new node.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Batch, Client, DecodeError, Delivery, jsonFields } from 'millstream-client';
import { startNode } from 'millstream-client/testing';
import { addItem, createApp } from './app.js';
import { addToTotal, keepTotals } from './handlers.js';
import { EVENTS, TOTALS } from './shop.js';

const node = await startNode();
const client = new Client({ endpoints: node.endpoints });
const server = (await createApp(client)).listen(0, '127.0.0.1');
await once(server, 'listening');
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
after(async () => {
  server.close().closeAllConnections();
  await client.close().finally(node.stop);
});

const event = (request: string) => ({ order: '7', request, article: 'tea', cents: 250 });

void test('an order has at most five items, and a repeated request adds nothing', async () => {
  for (const request of 'aabcde') assert.equal(await addItem(client, event(request)), undefined);
  assert.equal(await addItem(client, event('f')), 'the order is full');
});

void test('an item is added to the total', async () => {
  await client.commit(new Batch().setHashFields(TOTALS, { 7: 100 }));
  assert.deepEqual(await addToTotal(client, Delivery.of(jsonFields(event('a')))), new Batch().setHashFields(TOTALS, { 7: 350 }));
});

void test('another kind of entry is refused', () => assert.rejects(addToTotal(client, Delivery.of({ order: '7' })), DecodeError));

void test('the totals are rebuilt while the worker runs', async () => {
  await client.commit(new Batch().deleteKey(EVENTS).deleteKey(TOTALS));
  const orders = [...'abcdefgh'];
  await client.producer(EVENTS).appendAll([...'12345'].flatMap((request) => orders.map((order) => jsonFields({ ...event(request), order }))));
  const stop = new AbortController();
  const worker = keepTotals(client, stop.signal);
  for (let rebuilds = 0; rebuilds < 10; rebuilds++) {
    // Handlers are running when the first total appears.
    while (Object.keys(await client.getHash(TOTALS)).length === 0) await sleep(1);
    assert.equal((await fetch(`${url}/totals/rebuild`, { method: 'POST' })).status, 202);
  }
  for (let isBusy = true; isBusy; await sleep(20)) {
    for await (const { lag, pending } of client.groups(EVENTS)) isBusy = lag !== 0 || pending > 0;
  }
  stop.abort();
  await worker;
  assert.deepEqual(await client.getHash(TOTALS), Object.fromEntries(orders.map((order) => [order, '1250'])));
});

void test('the feed continues after trimmed entries, and after one that is no item', async () => {
  const seen = await client.append(EVENTS, jsonFields(event('seen')));
  await client.append(EVENTS, jsonFields(event('trimmed')));
  const other = await client.append(EVENTS, { kind: 'other' }, { maxLength: 1 });
  const last = await client.append(EVENTS, jsonFields(event('last')));
  const { body } = await fetch(`${url}/feed`, { headers: { 'Last-Event-ID': seen } });
  let text = '';
  for await (const part of body!.pipeThrough(new TextDecoderStream())) if ((text += part).endsWith('}\n\n')) break;
  assert.equal(text, `id: ${other}\n\nid: ${last}\ndata: ${JSON.stringify(event('last'))}\n\n`);
});
