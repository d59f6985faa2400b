// Sends webhooks until SIGTERM. A feed follows them, and a handler for many entries appends one receipt for each of its calls.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { setDefaultCACertificates } from 'node:tls';
import { Batch } from 'millstream-client';
import { client, every, LEASE_MS, persist, record, recordError, unfinished } from './shared.mjs';

const WEBHOOKS_AT_ONCE = 3;
const ENTRIES_PER_CALL = 20;
const TIMEOUT_MS = 10_000;
/** The reader changes its node this often, so it resumes at every node of both sites. */
const FEED_MS = 10_000;

const { MILLSTREAM_USER: user, MILLSTREAM_PASSWORD: password, MILLSTREAM_TLS_CA = '', MILLSTREAM_ENDPOINTS = '' } = process.env;
setDefaultCACertificates([readFileSync(MILLSTREAM_TLS_CA, 'utf8')]);
const authorization = `Basic ${btoa(`${user}:${password}`)}`;
const urls = MILLSTREAM_ENDPOINTS.split(',').map((endpoint) => `https://${endpoint}/streams/hooks`);

/** Its text names the status, and whether the node has invited another attempt. @param {Response} response */
async function refusal(response) {
  const invitation = response.headers.has('retry-after') ? ' with Retry-After' : '';
  return new Error(`HTTP ${response.status}${invitation}: ${await response.text()}`);
}

let sendsTo = 0;

/** After an error, the next attempt goes to another node. @param {number} number */
async function send(number) {
  const node = sendsTo;
  try {
    const headers = { authorization, 'idempotency-key': `hook-${number}` };
    const response = await fetch(urls[node], { method: 'POST', headers, body: String(number), signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok) throw await refusal(response);
    const { id } = /** @type {{ id: string }} */ (await response.json());
    record('webhook sent', number, id);
  } catch (error) {
    sendsTo = (node + 1) % urls.length;
    throw error;
  }
}

let lastEventId = '0-0';
let fed = 0;

/** Reads events as a browser does. @param {string} url @param {AbortSignal} signal */
async function readFeed(url, signal) {
  const response = await fetch(url, { headers: { authorization, 'accept': 'text/event-stream', 'last-event-id': lastEventId }, signal });
  if (!response.ok || !response.body) throw await refusal(response);
  /** @type {Record<string, string>} */
  let event = {};
  for await (const line of createInterface(Readable.fromWeb(response.body))) {
    if (line !== '') {
      const colon = line.indexOf(':');
      event[line.slice(0, colon)] = line.slice(colon + 1).trim();
      continue;
    }
    if (event.event) throw new Error(`feed ${event.event}: ${event.data}`);
    if (event.data) {
      record('webhook fed', Number(JSON.parse(event.data).fields.body), event.id);
      fed++;
    }
    lastEventId = event.id ?? lastEventId;
    event = {};
  }
}

async function follow() {
  for (let turn = 0; ; turn++) {
    const signal = AbortSignal.timeout(FEED_MS);
    try {
      await readFeed(urls[turn % urls.length], signal);
    } catch (error) {
      if (!signal.aborted) recordError('feed', error);
    }
    await sleep(200);
  }
}

await client.createGroup('hooks', 'clerks');
await client.setPolicy('hooks', 'clerks', { leaseMs: LEASE_MS });
const drained = new AbortController();
const worker = client.consumeBulk('hooks', 'clerks', ENTRIES_PER_CALL, (entries) => {
  return new Batch().append('receipts', { numbers: entries.map(({ fields }) => fields.body).join(' ') });
}, { signal: drained.signal, onError: (error) => recordError('receipts', error) });
follow();

let sent = 0;
await every(1000, () => Promise.all(Array.from({ length: WEBHOOKS_AT_ONCE }, () => {
  const number = sent++;
  return persist('webhooks', () => send(number));
})));
while (await unfinished('hooks') > 0) await sleep(200);
// The judge reports what the feed still lacks after this time.
for (const end = Date.now() + 3 * FEED_MS; fed < sent && Date.now() < end;) await sleep(200);
drained.abort();
await worker;
process.exit();
