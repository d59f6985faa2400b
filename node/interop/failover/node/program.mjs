// The producer and the consumer, with the settings and the output that ../workload.py describes.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * @typedef {{ username?: string, password?: string }} Login
 * @typedef {{ host: string, port: number }} Address
 * @typedef {object} Settings
 * @property {string} name
 * @property {string} stream
 * @property {'sentinel' | 'replica' | 'cluster'} discovery
 * @property {[string, number][]} addresses
 * @property {boolean} hasDefaultSettings
 * @property {string} [ca]
 * @property {Login} [login]
 * @property {Login} [sentinelLogin]
 *
 * @typedef {object} Connection
 * @property {() => Promise<string>} add Returns the id of the new entry.
 * @property {(position: string) => Promise<string[]>} read Returns ids. It blocks for up to a second.
 * @property {(id: string) => Promise<unknown>} acknowledge
 * @property {(error: unknown) => boolean} [closeIfStuck] Returns true if a new client must replace this one after the error.
 */

/** @type {Settings} */
export const settings = JSON.parse(process.env.SETTINGS ?? '');
const addresses = settings.addresses.map(([host, port]) => ({ host, port }));
export const ca = settings.ca === undefined ? undefined : readFileSync(settings.ca);
// Between two entries, and before the next attempt after an error.
const PAUSE_MS = 100;

/**
 * Returns the options, unless the case tests the default settings.
 * @template T
 * @param {T} options
 */
export const recommended = (options) => (settings.hasDefaultSettings ? undefined : options);

/** @type {(kind: string, text: unknown) => void} */
const report = (kind, text) => console.log(`${Date.now() / 1000} ${kind} ${text}`);

/** @type {(error: unknown) => void} */
export const reportError = (error) => report('error', error);

/** @param {Connection} connection */
async function produce(connection) {
  report('added', await connection.add());
  await sleep(PAUSE_MS);
}

/** @param {Connection} connection */
async function consume(connection) {
  // The entries of a reply that was lost are pending.
  for (const position of ['0', '>']) {
    for (const id of await connection.read(position)) {
      report('received', id);
      await connection.acknowledge(id);
    }
  }
}

/**
 * @param {(connection: Connection) => Promise<void>} step
 * @param {() => Promise<Connection>} connect
 */
async function repeat(step, connect) {
  let connection;
  for (;;) {
    try {
      connection ??= await connect();
      await step(connection);
    } catch (error) {
      reportError(error);
      if (connection?.closeIfStuck?.(error)) connection = undefined;
      await sleep(PAUSE_MS);
    }
  }
}

/**
 * Runs the producer and the consumer, each with a client of its own, until the process is killed.
 * @param {(addresses: Address[], isConsumer: boolean) => Promise<Connection>} connect
 */
export const run = (connect) =>
  Promise.all([repeat(produce, () => connect(addresses, false)), repeat(consume, () => connect(addresses.toReversed(), true))]);
