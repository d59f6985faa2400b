// The connection to one node.

import * as grpc from '@grpc/grpc-js';
import { HANDSHAKE_MS, openChannel, proxyOf } from './channel.js';
import { Failure } from './failure.js';
import { abortable, within } from './signals.js';
import type { Certificates } from './tls.js';
import { SILENCE_MS, Watch } from './watch.js';

/** How long a call waits for the connection before it tries another node. */
const WAIT_MS = 2000;
const { IDLE, CONNECTING, READY } = grpc.connectivityState;

export class Connection {
  readonly watch = new Watch(() => openChannel(this.address, this.tls));
  #client?: grpc.Client;
  #proxy?: string;
  #connecting?: Promise<void>;
  #missingSince?: number;

  constructor(readonly address: string, private readonly tls: Certificates | undefined) {}

  /** For errors. */
  get name(): string {
    return this.#proxy ? `${this.address} through the proxy ${this.#proxy}` : this.address;
  }

  /** Returns a client whose calls are either sent at once, or fail at once with the reason. Throws Failure or AbortError. */
  async ready(deadline: number, signal: AbortSignal | undefined): Promise<grpc.Client> {
    if (this.#client?.getChannel().getConnectivityState(false) === READY) {
      this.#missingSince = undefined;
      return this.#client;
    }
    if (performance.now() - (this.#missingSince ?? Infinity) > HANDSHAKE_MS) this.close();
    this.#missingSince ??= performance.now();
    const client = (this.#client ??= this.#open());
    this.#connecting ??= handshake(client.getChannel()).finally(() => (this.#connecting = undefined));
    await within(deadline - performance.now(), abortable(this.#connecting, signal));
    if (client !== this.#client || [IDLE, CONNECTING].includes(client.getChannel().getConnectivityState(false))) {
      throw Failure.timeout(`${this.name}: no connection was established in time`);
    }
    return client;
  }

  /** Returns the failure of a call that has ended on this connection. */
  failureOf(ended: grpc.StatusObject): Failure {
    let { details } = ended;
    if (this.watch.hasTimedOut && details === 'Connection dropped') details = `the node was silent for ${SILENCE_MS / 1000} s`;
    // grpc-js loses the error of a proxy.
    const cause = this.#proxy ? 'the proxy cannot be reached, or has refused the connection' : 'the attempt was cancelled';
    details = details.replace(/(?<=Last error: )(undefined|null)/, cause).replace(/\.? Resolution note: $/, '');
    return Failure.of(this.name, { ...ended, details });
  }

  close(): void {
    this.#client?.close();
    this.#client = this.#missingSince = undefined;
  }

  #open(): grpc.Client {
    const client = openChannel(this.address, this.tls, (socket) => this.watch.add(socket));
    this.#proxy = proxyOf(client, this.address);
    return client;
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
