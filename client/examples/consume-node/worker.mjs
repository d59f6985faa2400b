// Consumes a group with DeliveryService.Consume, and reconnects to the next node when the call ends.
// Usage: node worker.mjs HOST:PORT[,HOST:PORT...] STREAM GROUP
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

import grpc from '@grpc/grpc-js';
import loader from '@grpc/proto-loader';

const [, , endpoints, stream, group] = process.argv;
if (!group) {
  console.error('usage: node worker.mjs HOST:PORT[,HOST:PORT...] STREAM GROUP');
  process.exit(2);
}
const includeDirs = [fileURLToPath(new URL('../../../proto', import.meta.url))];
// Ids and tokens have 64 bits, which a JavaScript number cannot hold.
const definition = loader.loadSync('millstream/v1/delivery_service.proto', { includeDirs, longs: String, defaults: true });
const { DeliveryService } = grpc.loadPackageDefinition(definition).millstream.v1;
const { INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED, UNIMPLEMENTED } = grpc.status;
// Pings detect a node that is frozen or cut off.
const options = { 'grpc.keepalive_time_ms': 2000, 'grpc.keepalive_timeout_ms': 2000, 'grpc.max_receive_message_length': -1 };
const consumer = `node-${randomUUID()}`;

/** @param {{ name: Buffer, value: Buffer }[]} fields */
async function handle(fields) {
  const customer = fields.find((field) => field.name.toString() === 'customer');
  if (!customer) throw new Error('no customer');
  console.log(JSON.stringify(customer.value.toString()));
}

/** @param {string} address */
async function consume(address) {
  const client = new DeliveryService(address, grpc.credentials.createInsecure(), options);
  try {
    const call = client.Consume();
    call.write({ start: { stream, group, consumer, maxEntries: 10 } });
    for await (const response of call) {
      for (const { entry, token } of response.entries?.entries ?? []) {
        const result = await handle(entry.fields).then(
          () => ({ action: 'SETTLE_ACTION_ACK' }),
          // 300 UTF-16 code units stay below the limit of 1,024 bytes.
          (error) => ({ action: 'SETTLE_ACTION_FAIL', reason: String(error.message).slice(0, 300).toWellFormed() }),
        );
        call.write({ settle: { settlements: [{ id: entry.id, token, ...result }] } });
      }
    }
  } finally {
    client.close();
  }
}

const addresses = endpoints.split(',');
for (let attempt = 0; ; attempt++) {
  await consume(addresses[attempt % addresses.length]).catch((error) => {
    console.error(error.message);
    if ([INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED, UNIMPLEMENTED].includes(error.code)) process.exit(1);
  });
  await sleep(200);
}
