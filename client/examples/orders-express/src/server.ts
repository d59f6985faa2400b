// Starts the service. On SIGINT or SIGTERM, it finishes the requests and orders in progress and ends.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Client, shutdownSignal } from 'millstream-client';
import { createApp } from './app.js';
import { config } from './config.js';
import { confirm } from './orders.js';

const { host, port, stream, group, dead, leaseMs, backoffMs, maxDeliveries, concurrency, handlerTimeoutMs } = config;
const client = new Client();
await client.createGroup(stream, group);
await client.setPolicy(stream, group, {
  leaseMs, maxDeliveries, deadLetterStream: dead, backoff: { minMs: backoffMs, maxMs: 60 * backoffMs },
});

const signal = shutdownSignal();
const server = createServer(createApp(client)).listen({ host, port, signal });
await once(server, 'listening');
console.log(`orders-express listens at http://${host}:${(server.address() as AddressInfo).port}`);

await Promise.all([client.consume(stream, group, confirm, { concurrency, handlerTimeoutMs, signal }), once(server, 'close')]);
await client.close();
