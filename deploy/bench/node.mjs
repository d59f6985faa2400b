// The load of bullmq.mjs with the library for Node.js, for node.sh: `node node.mjs ENDPOINTS CONCURRENCY SECONDS`. It prints the same
// figures. As there, a job is encoded and parsed as JSON, and the time includes its durable acknowledgement and its deletion.
import { randomUUID } from 'node:crypto';
import { Client } from 'millstream-client';

/** The number of jobs that are added together. */
const BATCH = 100;
/** The producer pauses while this number of jobs is unfinished. */
const BACKLOG = 300;
/** Finished jobs are deleted whenever this number was added. */
const TRIM_EVERY = 1000;

const [endpoints, concurrency, seconds] = process.argv.slice(2);
const name = `bench-${randomUUID()}`;
const data = { text: 'x'.repeat(100) };

const client = new Client({ endpoints });
await client.createGroup(name, 'workers');
await client.setPolicy(name, 'workers', { leaseMs: 30_000 });
const producer = client.producer(name);
let added = 0;
let handled = 0;
let wake = () => {};
const progress = () => new Promise((resolve) => (wake = () => resolve(undefined)));

/** @param {{ fields: Record<string, string> }} job */
async function handle(job) {
  JSON.parse(job.fields.data);
  handled++;
  wake();
}

/** @param {unknown} error */
function onError(error) {
  console.error(error);
  process.exit(1);
}

const stop = new AbortController();
const worker = client.consume(name, 'workers', handle, { concurrency: Number(concurrency), signal: stop.signal, onError });

const started = performance.now();
while (performance.now() < started + 1000 * Number(seconds)) {
  await Promise.all(Array.from({ length: BATCH }, () => producer.append({ name: 'job', data: JSON.stringify(data) })));
  added += BATCH;
  // This keeps all jobs that can be waiting or unacknowledged.
  if (added % TRIM_EVERY === 0) await client.trim(name, { maxLength: BACKLOG + BATCH + 2 * Number(concurrency) });
  while (added - handled >= BACKLOG) await progress();
}
while (handled < added) await progress();
stop.abort();
await worker;
await client.trim(name, { maxLength: 0 });
const elapsed = (performance.now() - started) / 1000;

const { inFlight, failed } = await client.getPolicy(name, 'workers');
if (handled !== added || inFlight + failed > 0) onError({ added, handled, inFlight, failed });
await client.deleteStream(name);
await producer.close();
await client.close();
console.log(`${Math.round(handled / elapsed)} 0 ${handled}`);
