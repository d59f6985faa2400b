import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

import grpc from '@grpc/grpc-js';
import loader from '@grpc/proto-loader';

const proto = fileURLToPath(new URL('../../../proto', import.meta.url));
const files = ['millstream/v1/stream_service.proto', 'millstream/v1/delivery_service.proto'];
// Ids and tokens have 64 bits, which a JavaScript number cannot hold.
const definition = loader.loadSync(files, { includeDirs: [proto], longs: String, defaults: true });

/**
 * Returns a stub with a channel to all nodes. If one DNS name has all their addresses, use the target `dns:NAME:7420`.
 * @param {'StreamService' | 'DeliveryService'} service
 * @param {string} endpoints IPv4 addresses with ports, separated by commas
 */
export function connect(service, endpoints) {
  const Stub = /** @type {any} */ (grpc.loadPackageDefinition(definition)).millstream.v1[service];
  return new Stub(`ipv4:${endpoints}`, grpc.credentials.createInsecure(), {
    'grpc.service_config': readFileSync(`${proto}/service_config.json`, 'utf8'),
    'grpc.max_receive_message_length': 64 << 20,
    // By default, a request of more than 1 MiB is not retried.
    'grpc.per_rpc_retry_buffer_size': 16 << 20,
    // By default, the channel waits up to two minutes before it connects again.
    'grpc.max_reconnect_backoff_ms': 1000,
    // Pings detect a frozen node.
    'grpc.keepalive_time_ms': 2000,
    'grpc.keepalive_timeout_ms': 2000,
  });
}
