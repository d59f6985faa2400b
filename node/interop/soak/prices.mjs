// Changes and deletes the prices of a few products in a compacted stream until SIGTERM. A group must still get every change.
import { setTimeout as sleep } from 'node:timers/promises';
import { client, every, LEASE_MS, persist, record, recordError, unfinished } from './shared.mjs';

const PRODUCTS = 20;
const DELETES_EVERY = 7;
/** The products of the first two entries. The price must survive all passes of the cleaner, and the tombstone must go. */
const ONLY_ONCE = ['constant', 'withdrawn'];

await client.createGroup('prices', 'search');
await client.setPolicy('prices', 'search', { leaseMs: LEASE_MS });

const drained = new AbortController();
const worker = client.consume('prices', 'search', ({ id }) => record('price seen', id), {
  signal: drained.signal, onError: (error) => recordError('prices', error),
});

let next = 0;
// One call at a time, so the records have the order of the stream.
await every(250, async () => {
  const number = next++;
  const product = ONLY_ONCE[number] ?? String(Math.floor(Math.random() * PRODUCTS));
  const isDeleted = number % DELETES_EVERY === 1;
  const fields = isDeleted ? { product, deleted: 'yes' } : { product, cents: number };
  const id = await persist('prices', () => client.append('prices', fields, { key: `price-${number}` }));
  record('price set', product, id, isDeleted);
});
while (await unfinished('prices') > 0) await sleep(200);
drained.abort();
await worker;
process.exit();
