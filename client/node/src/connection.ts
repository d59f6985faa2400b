// The connection to one node.

import { isIP } from 'node:net';
import { checkServerIdentity, type SecureContext } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { Failure } from './failure.js';
import { abortable, within } from './signals.js';

const CHANNEL_OPTIONS: grpc.ChannelOptions = {
  // Pings detect a frozen or unreachable node within three seconds, also during a call that waits for entries.
  'grpc.keepalive_time_ms': 1000,
  'grpc.keepalive_timeout_ms': 2000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  // A restarted node can have a new IP address.
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  'grpc.service_config_disable_resolution': 1,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
  // The server limits the size of its responses.
  'grpc.max_receive_message_length': -1,
  // A whole page arrives in one round trip.
  'grpc-node.flow_control_window': 4 << 20,
};
/** How long a call waits for the connection before it tries another node. */
const WAIT_MS = 2000;
/** grpc-js has no time limit for a handshake, so a channel is replaced after this time without a connection. */
const REPLACE_MS = 20_000;
const { IDLE, CONNECTING, READY } = grpc.connectivityState;

export class Connection {
  #client?: grpc.Client;
  #connecting?: Promise<void>;
  #missingSince?: number;

  constructor(readonly address: string, private readonly tls: SecureContext | undefined) {}

  /** Returns a client whose calls are either sent at once, or fail at once with the reason. Throws Failure or AbortError. */
  async ready(deadline: number, signal: AbortSignal | undefined): Promise<grpc.Client> {
    if (this.#client?.getChannel().getConnectivityState(false) === READY) {
      this.#missingSince = undefined;
      return this.#client;
    }
    if (performance.now() - (this.#missingSince ?? Infinity) > REPLACE_MS) this.close();
    this.#missingSince ??= performance.now();
    const client = (this.#client ??= this.#open());
    this.#connecting ??= handshake(client.getChannel()).finally(() => (this.#connecting = undefined));
    await within(deadline - performance.now(), abortable(this.#connecting, signal));
    if (client !== this.#client || [IDLE, CONNECTING].includes(client.getChannel().getConnectivityState(false))) {
      throw new Failure(`${this.address}: no connection was established in time`);
    }
    return client;
  }

  close(): void {
    this.#client?.close();
    this.#client = this.#missingSince = undefined;
  }

  #open(): grpc.Client {
    const target = `dns:///${this.address}`;
    if (!this.tls) return new grpc.Client(target, grpc.credentials.createInsecure(), CHANNEL_OPTIONS);
    const host = this.address.replace(/^\[|\]?:\d+$/g, '');
    const credentials = grpc.credentials.createFromSecureContext(this.tls, {
      checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
    });
    limitTlsHandshakes(credentials);
    // grpc-js always sends a server name, which TLS does not permit to be an IP address. The certificate must still name `host`.
    const serverName = isIP(host) ? { 'grpc.ssl_target_name_override': 'millstream.invalid' } : {};
    return new grpc.Client(target, credentials, { ...CHANNEL_OPTIONS, ...serverName });
  }
}

/** Connects, and waits until that has succeeded or failed, or for WAIT_MS. */
function handshake(channel: grpc.ChannelInterface): Promise<void> {
  const deadline = Date.now() + WAIT_MS;
  return new Promise((resolve) => {
    const watch = (timedOut?: Error): void => {
      const state = channel.getConnectivityState(false);
      if (timedOut || (state !== IDLE && state !== CONNECTING)) return resolve();
      channel.watchConnectivityState(state, deadline, watch);
      if (state === IDLE) channel.getConnectivityState(true);
    };
    watch();
  });
}

/**
 * grpc-js never ends a TLS handshake with a frozen node, even when the channel is closed, and its socket keeps the process alive.
 * Only the experimental interface SecureConnector has that socket. A version of grpc-js without it still connects.
 */
function limitTlsHandshakes(credentials: grpc.ChannelCredentials): void {
  const createConnector = credentials._createSecureConnector?.bind(credentials);
  credentials._createSecureConnector = (...parameters) => {
    const connector = createConnector(...parameters);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => new Promise((resolve, reject) => {
      // grpc-js destroys the socket after an error, and references it again for each call.
      const timer = setTimeout(() => reject(new Error('the TLS handshake timed out')), REPLACE_MS).unref();
      connect(socket.unref()).finally(() => clearTimeout(timer)).then(resolve, reject);
    });
    return connector;
  };
}
