// The connection to one node.

import * as grpc from '@grpc/grpc-js';
import { HANDSHAKE_MS, openChannel, proxyOf } from './channel.js';
import { Failure } from './failure.js';
import { mismatch } from './port.js';
import { abortable, within } from './signals.js';
import type { Certificates } from './tls.js';
import { SILENCE_MS, Watch } from './watch.js';

/** How long a call waits for the connection before it tries another node. */
const WAIT_MS = 2000;
/** How grpc-js reports a connection that has failed after the host accepted it. */
const HANDSHAKE_FAILED = /^No connection established(?!.*connect E[A-Z]+)/s;
const { IDLE, CONNECTING, READY } = grpc.connectivityState;

export class Connection {
  readonly watch = new Watch(() => openChannel(this.address, this.tls));
  #client?: grpc.Client;
  #proxy?: string;
  #connecting?: Promise<void>;
  #missingSince?: number;
  /** Exists from the first failed handshake until one succeeds. */
  #port?: { mismatch?: string };

  constructor(readonly address: string, private readonly tls: Certificates | undefined) {}

  /** For errors. */
  get name(): string {
    return this.#proxy ? `${this.address} through the proxy ${this.#proxy}` : this.address;
  }

  /** Returns a client whose calls are either sent at once, or fail at once with the reason. Throws Failure or AbortError. */
  async ready(deadline: number, signal: AbortSignal | undefined): Promise<grpc.Client> {
    if (this.#client?.getChannel().getConnectivityState(false) === READY) {
      this.#missingSince = this.#port = undefined;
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
    const problem = !this.#proxy && HANDSHAKE_FAILED.test(details) && this.#mismatch();
    if (problem) details = `No connection established: ${problem}`;
    return Failure.of(this.name, { ...ended, details });
  }

  close(): void {
    this.#client?.close();
    this.#client = this.#missingSince = undefined;
  }

  /** The port is examined in the background, so that a failover does not wait. A retry then gets the result. */
  #mismatch(): string | undefined {
    if (!this.#port) {
      const port: { mismatch?: string } = (this.#port = {});
      void mismatch(this.address, this.tls).then((found) => (port.mismatch = found));
    }
    return this.#port.mismatch;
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
