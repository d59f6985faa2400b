// Adds and works on jobs with a deadline until SIGTERM. Some are overdue at once, and the others expire only during a fault.
import { setTimeout as sleep } from 'node:timers/promises';
import { client, every, LEASE_MS, persist, record, recordError, unfinished } from './shared.mjs';

const OVERDUE_EVERY = 4;
const VALID_MS = 2000;

await client.createGroup('codes', 'senders');
await client.setPolicy('codes', 'senders', { leaseMs: LEASE_MS, deadlineField: 'deadline', deadLetterStream: 'expired' });

const drained = new AbortController();
const worker = client.consume('codes', 'senders', ({ fields }) => record('code sent', Number(fields.number)), {
  signal: drained.signal, onError: (error) => recordError('codes', error),
});

let next = 0;
await every(1000, async () => {
  const number = next++;
  const isOverdue = number % OVERDUE_EVERY === 0;
  const deadline = Date.now() + (isOverdue ? -60_000 : VALID_MS);
  await persist('codes', () => client.append('codes', { number, deadline }, { key: `code-${number}` }));
  record('code added', number, isOverdue);
});
while (await unfinished('codes') > 0) await sleep(200);
drained.abort();
await worker;
process.exit();
