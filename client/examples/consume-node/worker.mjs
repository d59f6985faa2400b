import { setTimeout as sleep } from 'node:timers/promises';

import grpc from '@grpc/grpc-js';

/** @typedef {{ entry: { id: object, fields: { name: Buffer, value: Buffer }[] }, token: string, deliveryCount: string }} LeasedEntry */
/** @typedef {(leased: LeasedEntry, signal: AbortSignal) => Promise<void>} Handler It must end when the signal aborts. */

const HANDLERS = 10;
const TIME_LIMIT_MS = 300_000;
const PERMANENT = ['INVALID_ARGUMENT', 'NOT_FOUND', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'UNIMPLEMENTED'];

/**
 * Calls `handle` for each delivery of a group. Ends only with an error that no retry can cure.
 * @param {any} client a stub of DeliveryService
 * @param {{ stream: string, group: string, consumer: string }} names
 * @param {Handler} handle
 */
export async function work(client, names, handle) {
  for (;;) {
    const call = client.Consume();
    call.write({ start: { ...names, maxEntries: HANDLERS, maxProcessingMs: TIME_LIMIT_MS } });
    try {
      for await (const response of call) {
        if (response.heartbeat) call.write({ heartbeat: true });
        for (const leased of response.entries?.entries ?? []) {
          void settlement(leased, handle).then((result) => call.write({ settle: { settlements: [result] } }));
        }
      }
    } catch (/** @type {any} */ error) {
      if (PERMANENT.includes(grpc.status[error.code])) throw error;
      console.error(error.message);
    }
    await sleep(200);
  }
}

/**
 * @param {LeasedEntry} leased
 * @param {Handler} handle
 */
async function settlement(leased, handle) {
  const delivery = { id: leased.entry.id, token: leased.token };
  try {
    await handle(leased, AbortSignal.timeout(TIME_LIMIT_MS));
    return { ...delivery, action: 'SETTLE_ACTION_ACK' };
  } catch (error) {
    return { ...delivery, action: 'SETTLE_ACTION_FAIL', reason: String(error).toWellFormed() };
  }
}
