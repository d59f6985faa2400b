// Opens a channel of grpc-js to one address.

import { isIP, type Socket } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { hostOf, isLoopback } from './address.js';
import type { Certificates } from './tls.js';

/** grpc-js has no time limit for a handshake. */
export const HANDSHAKE_MS = 20_000;

const OPTIONS: grpc.ChannelOptions = {
  // The answers are signs of life for `Watch`, also during a call that waits for entries. On a slow link they can be very late.
  'grpc.keepalive_time_ms': 1000,
  'grpc.keepalive_timeout_ms': 60_000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  // A restarted node can have a new IP address.
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  'grpc.service_config_disable_resolution': 1,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  // Without this buffer, the callback of a write tells that the message has left the process.
  'grpc.per_rpc_retry_buffer_size': 0,
  'grpc.enable_channelz': 0,
  // The server limits the size of its responses.
  'grpc.max_receive_message_length': -1,
  // A whole page arrives in one round trip.
  'grpc-node.flow_control_window': 4 << 20,
};

/** `connected` gets the socket of each connection that the channel makes. */
export function openChannel(address: string, tls: Certificates | undefined, connected?: (socket: Socket) => void): grpc.Client {
  const host = hostOf(address);
  const options = { ...OPTIONS };
  // For a proxy, such an address means its own machine.
  if (/(^|\.)localhost\.?$/i.test(host) || isLoopback(host)) options['grpc.enable_http_proxy'] = 0;
  // grpc-js always sends a server name, which TLS does not permit to be an IP address. The certificate must still name `host`.
  if (tls && isIP(host)) options['grpc.ssl_target_name_override'] = 'millstream.invalid';
  const verify: grpc.VerifyOptions = { checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate) };
  const credentials = (): grpc.ChannelCredentials =>
    tls ? grpc.credentials.createFromSecureContext(tls.current(), verify) : grpc.credentials.createInsecure();
  return new grpc.Client(`dns:///${address}`, withOwnHandshakes(credentials, connected), options);
}

/** Returns the host and port of the HTTP proxy that grpc-js has taken from the environment, if any. */
export function proxyOf(client: grpc.Client, address: string): string | undefined {
  const target = client.getChannel().getTarget().replace(/^dns:\/*/, '');
  return target === address ? undefined : target;
}

/**
 * Returns credentials that use the result of `current` for each handshake, and limit its time: grpc-js never ends a TLS handshake with a
 * frozen node, even when the channel is closed, and its socket keeps the process alive.
 * Only the experimental interface SecureConnector has that socket. A version of grpc-js without it still connects.
 */
function withOwnHandshakes(current: () => grpc.ChannelCredentials, connected?: (socket: Socket) => void): grpc.ChannelCredentials {
  const credentials = current();
  const createConnector = credentials._createSecureConnector?.bind(credentials);
  credentials._createSecureConnector = (...parameters) => {
    const connector = createConnector(...parameters);
    connector.connect = (socket) => new Promise((resolve, reject) => {
      // grpc-js destroys the socket after an error, and references it again for each call.
      const timer = setTimeout(() => reject(new Error('the TLS handshake timed out')), HANDSHAKE_MS).unref();
      current()._createSecureConnector(...parameters).connect(socket.unref()).finally(() => clearTimeout(timer)).then((result) => {
        connected?.(result.socket);
        resolve(result);
      }, reject);
    });
    return connector;
  };
  return credentials;
}
