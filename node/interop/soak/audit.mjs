// Runs after the producers have ended. Records what the queues still have, and the final content of the other streams.
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import { client, connection, now, record, recordError, recordJob, unfinished } from './shared.mjs';

/** Enough for a lease to expire, and for BullMQ to find a stalled job. */
const DRAIN_SECONDS = 180;

async function drainQueues() {
  const queue = new Queue('mail', { connection }).on('error', (error) => recordError('bullmq', error));
  for (const end = now() + DRAIN_SECONDS; ; await sleep(1000)) {
    let jobs = Math.max(await unfinished('jobs'), (await client.info('jobs')).length);
    for await (const letter of client.range('dead')) console.error(`dead letter ${++jobs}:`, letter.fields);
    const bullmq = await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed');
    const go = await unfinished('orders');
    if (jobs + bullmq + go === 0 || now() > end) return record('left', { jobs, bullmq, go });
  }
}

/** Reads each account twice: without the index of the key field, and with it. */
async function readAccounts() {
  /** @type {Record<string, string[]>} */
  const scanned = {};
  for await (const { id, fields } of client.range('accounts')) (scanned[fields.account] ??= []).push(id);
  record('scanned', scanned);
  for (const account of Object.keys(scanned)) {
    const [began, ids] = [now(), []];
    for await (const { id } of client.history('accounts', account)) ids.push(id);
    record('history', account, ids, began);
  }
}

async function readTicks() {
  record('ticks read', Date.now());
  for await (const { fields } of client.range('ticks')) {
    const numbers = [fields['period-ms'], fields['schedule-planned'], fields['schedule-missed'] ?? 0].map(Number);
    record('tick', fields['schedule-name'], ...numbers);
  }
}

// Most events come from the object store.
for await (const { id, fields } of client.range('events')) recordJob('events', fields, id);
await drainQueues();
for await (const { id, fields } of client.range('invoices')) recordJob('go', fields, id, 'result');
await readAccounts();
await readTicks();
for await (const { id, fields } of client.range('expired')) {
  record('code expired', Number(fields.number), Number(id.split('-')[0]) - Number(fields.deadline));
}
for await (const { id } of client.range('prices')) record('price found', id);
for await (const { id, fields } of client.range('hooks')) record('webhook found', Number(fields.body), id);
for await (const { fields } of client.range('receipts')) record('receipt', fields.numbers.split(' ').map(Number));
for await (const { id } of client.range('team:uploads')) record('upload found', id);
process.exit();
