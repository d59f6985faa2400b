import { setTimeout as sleep } from 'node:timers/promises';

import grpc from '@grpc/grpc-js';

/** @typedef {{ entry: { fields: { name: Buffer, value: Buffer }[] }, deliveryCount: string }} LeasedEntry */

const PERMANENT = ['INVALID_ARGUMENT', 'NOT_FOUND', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'UNIMPLEMENTED'];

/**
 * Calls `handle` for each delivery of a group. Ends only with an error that no retry can cure.
 * @param {any} client a stub of DeliveryService
 * @param {{ stream: string, group: string, consumer: string }} names
 * @param {(leased: LeasedEntry) => Promise<void>} handle
 */
export async function work(client, names, handle) {
  for (;;) {
    const call = client.Consume();
    call.write({ start: { ...names, maxEntries: 10, maxProcessingMs: 300_000 } });
    try {
      for await (const response of call) {
        for (const leased of response.entries?.entries ?? []) {
          const result = await Promise.resolve(leased).then(handle).then(
            () => ({ action: 'SETTLE_ACTION_ACK' }),
            (error) => ({ action: 'SETTLE_ACTION_FAIL', reason: String(error).toWellFormed() }),
          );
          call.write({ settle: { settlements: [{ id: leased.entry.id, token: leased.token, ...result }] } });
        }
      }
    } catch (/** @type {any} */ error) {
      if (PERMANENT.includes(grpc.status[error.code])) throw error;
      console.error(error.message);
    }
    await sleep(200);
  }
}
