// The loads of http.sh. Arguments: the part, the seconds of a round, the number of feeds, the leader's URL and process, all processes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { median, meter, payload } from './meters.mjs';

const CONNECTIONS = 64;
const ROUNDS = 3;
const PAYLOAD_BYTES = 100;
const FEED_APPENDS_PER_SECOND = 10;
const SERVICE = '/millstream.v1.StreamService';
const [, , part, seconds, feeds, url, leader, ...pids] = process.argv;
const roundMs = 1000 * Number(seconds);

/** @param {number} value */
const text = (value) => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });
/** @param {(string | number)[]} cells */
const printRow = (...cells) => console.log(`| ${cells.map((cell) => (typeof cell === 'number' ? text(cell) : cell)).join(' | ')} |`);

/** Returns a function that posts over one connection of HTTP/1.1. */
function httpClient() {
  const options = { method: 'POST', agent: new http.Agent({ keepAlive: true }), headers: { 'content-type': 'application/json' } };
  return async (/** @type {string} */ path, /** @type {string} */ body) => {
    const [response] = await once(http.request(url + path, options).end(body), 'response');
    assert.equal(response.statusCode, 200);
    await once(response.resume(), 'end');
  };
}

/** A field of protobuf with fewer than 128 bytes. @param {number} number @param {Buffer[]} parts */
function field(number, ...parts) {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.of((number << 3) | 2, content.length), content]);
}

/**
 * Each opens a connection, and returns a function that appends a value as the field `body`.
 * @type {Record<string, () => (value: string) => Promise<void>>}
 */
const appenders = {
  gRPC() {
    const session = http2.connect(url);
    const headers = { ':method': 'POST', ':path': `${SERVICE}/Append`, 'content-type': 'application/grpc', te: 'trailers' };
    const [stream, name] = [field(1, Buffer.from('appends')), field(1, Buffer.from('body'))];
    return async (value) => {
      const fields = field(2, name, field(2, Buffer.from(value)));
      const call = session.request(headers).resume();
      call.end(Buffer.concat([Buffer.of(0, 0, 0, 0, stream.length + fields.length), stream, fields]));
      // An error has no trailers.
      call.once('response', (head) => assert.equal(head['grpc-status'], undefined));
      assert.equal((await once(call, 'trailers'))[0]['grpc-status'], '0');
    };
  },
  'JSON call'() {
    const post = httpClient();
    return (body) => post(`${SERVICE}/Append`, JSON.stringify({ stream: 'appends', fields: { body } }));
  },
  webhook() {
    const post = httpClient();
    return (body) => post('/streams/appends', body);
  },
};

let payloads = 0;

/** Each connection has one append in flight. @param {((value: string) => Promise<void>)[]} connections @param {number} rate */
async function round(connections, rate) {
  const [ofLeader, ofAll, start, first] = [meter([leader]), meter(pids), performance.now(), payloads];
  await Promise.all(
    connections.map(async (append) => {
      while (performance.now() < start + roundMs) {
        const number = payloads++;
        const early = start + (1000 * (number - first)) / rate - performance.now();
        if (early > 0) await sleep(early);
        await append(payload(number, PAYLOAD_BYTES));
      }
    }),
  );
  const count = payloads - first;
  return { rate: (1000 * count) / (performance.now() - start), leader: ofLeader().micros / count, all: ofAll().micros / count };
}

async function measureAppends() {
  const kinds = Object.entries(appenders).map(([name, open]) => ({ name, connections: Array.from({ length: CONNECTIONS }, open) }));
  /** Prints a row for each kind, and returns the lowest rate. @param {string} load @param {number} rate */
  async function compare(load, rate) {
    const results = kinds.map(() => /** @type {Record<string, number>[]} */ ([]));
    for (let repetition = 0; repetition < ROUNDS; repetition++) {
      for (const [index, { connections }] of kinds.entries()) results[index].push(await round(connections, rate));
    }
    const middle = (/** @type {number} */ index, /** @type {string} */ name) => median(results[index].map((result) => result[name]));
    for (const [index, { name }] of kinds.entries()) {
      const costs = ['leader', 'all'].map((of) => `${text(middle(index, of))} (${(middle(index, of) / middle(0, of)).toFixed(2)})`);
      printRow(`${name}, ${load}`, middle(index, 'rate'), ...costs);
    }
    return Math.min(...kinds.map((_, index) => middle(index, 'rate')));
  }
  printRow(`${CONNECTIONS} connections`, 'appends/s', 'leader, µs per append (ratio)', `all ${pids.length} node(s)`);
  console.log('|---|--:|--:|--:|');
  // A faster client makes larger batches, which cost less per append. The same rate removes that difference.
  await compare('at the same rate', 0.7 * (await compare('without pauses', Infinity)));
}

/** The anonymous memory of the leader in kB. */
const memory = () => Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${leader}/status`, 'utf8'))?.[1]) * 1.024;

/** @param {boolean} hasKeys */
async function measureFeeds(hasKeys) {
  const [post, count, appends] = [httpClient(), Number(feeds), 3 * Number(seconds) * FEED_APPENDS_PER_SECOND];
  /** @param {number} number */
  function append(number) {
    const fields = { key: String(number % count), sent: performance.now(), body: payload(number, PAYLOAD_BYTES) };
    return post(`${SERVICE}/Append`, JSON.stringify({ stream: 'events', fields }));
  }
  await post(`${SERVICE}/SetKeyField`, JSON.stringify({ stream: 'events', keyField: 'key', createStream: true }));
  await append(0);
  const [before, delays] = [memory(), /** @type {number[]} */ ([])];
  for (let key = 0; key < count; key++) {
    const [feed] = await once(http.get(`${url}/streams/events${hasKeys ? `?key=${key}` : ''}`), 'response');
    assert.equal(feed.statusCode, 200);
    createInterface({ input: feed }).on('line', (line) => {
      if (line.startsWith('data:')) delays.push(performance.now() - JSON.parse(line.slice(5)).fields.sent);
    });
  }
  const [used, start, events] = [meter([leader]), performance.now(), hasKeys ? appends : appends * count];
  for (let number = 0; number < appends; number++) {
    await sleep(Math.max(0, start + (1000 * number) / FEED_APPENDS_PER_SECOND - performance.now()));
    await append(number);
  }
  while (delays.length < events) await sleep(10);
  const { micros } = used();
  assert.equal(delays.length, events);
  delays.sort((a, b) => a - b);
  printRow(`${text(count)} feeds, ${hasKeys ? 'each of one key' : 'each of the whole stream'}`, 'result');
  console.log('|---|--:|');
  printRow("the leader's memory per feed, kB", (memory() - before) / count);
  printRow('its CPU time per event, µs', micros / events);
  printRow('its CPU time per append and feed, µs', micros / appends / count);
  printRow('delay, median and 99th percentile, ms', `${text(median(delays))}, ${text(delays[Math.floor(0.99 * events)])}`);
}

await (part === 'appends' ? measureAppends() : measureFeeds(part === 'key-feeds'));
console.log();
process.exit();
