// What the programs of the applications share: connections, payloads, and the records that ledger.py reads.
import { createHash } from 'node:crypto';
import { readFileSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, shutdownSignal } from 'millstream-client';
import { hostAndPort } from './meters.mjs';

/** @typedef {'jobs' | 'bullmq' | 'go' | 'events' | 'team'} Application */

export const LEASE_MS = 30_000;
export const BACKOFF_MS = 100;
export const ATTEMPTS = 5;
const BYTES = { jobs: 1000, bullmq: 1000, go: 40, events: 32_000, team: 4000 };

export const client = new Client();

const { MILLSTREAM_USER: username, MILLSTREAM_PASSWORD: password, MILLSTREAM_TLS_CA = '', SENTINELS = '' } = process.env;
const tls = { ca: readFileSync(MILLSTREAM_TLS_CA) };
/** The settings of docs/reference/client-settings.md, with the Sentinels of both sites. */
export const connection = {
  sentinels: SENTINELS.split(',').map(hostAndPort), name: 'mymaster', username, password, tls,
  sentinelUsername: username, sentinelPassword: password, sentinelTLS: tls, enableTLSForSentinelMode: true,
  socketTimeout: 3000, connectTimeout: 1000, sentinelCommandTimeout: 1000, failoverDetector: true, disconnectTimeout: 100,
};

/** The same text in each process, which cannot be compressed. @param {Application} application @param {number} number */
export function payload(application, number) {
  return createHash('shake128', { outputLength: 0.75 * BYTES[application] }).update(application + number).digest('base64');
}

/** Seconds on the clock of Python's `time.monotonic`. */
export const now = () => Number(process.hrtime.bigint() / 1000n) / 1e6;

/** Writes without a buffer, so that a killed worker loses no record. @param {string} event @param {unknown[]} details */
export function record(event, ...details) {
  writeSync(1, `${JSON.stringify([now(), event, ...details])}\n`);
}

/** @param {string} application @param {unknown} error */
export const recordError = (application, error) => record('error', application, String(error));

/** @param {Application} application @param {Record<string, unknown>} job @param {string} id @param {string} event */
export function recordJob(application, { number, body }, id, event = 'done') {
  record(body === payload(application, Number(number)) ? event : 'damaged', application, Number(number), id);
}

/**
 * Retries after any error; the judge decides whether that was allowed.
 * @template T @param {string} application @param {() => Promise<T>} action
 */
export async function persist(application, action) {
  for (;;) {
    try {
      return await action();
    } catch (error) {
      recordError(application, error);
      await sleep(500);
    }
  }
}

/** Repeats an action until SIGTERM. @param {number} ms @param {() => Promise<unknown>} action */
export async function every(ms, action) {
  const stop = shutdownSignal();
  // The jitter keeps the loops from meeting in the same order for minutes, which would shift the latencies.
  while (!stop.aborted) await Promise.all([action(), sleep(ms * (0.5 + Math.random()))]);
}

/** The entries that the only group of a stream has not finished. @param {string} stream */
export async function unfinished(stream) {
  const { value: group } = await client.groups(stream)[Symbol.asyncIterator]().next();
  return group.lag + group.pending;
}
