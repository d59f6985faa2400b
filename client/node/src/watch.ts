// Ends the connection to a node that has gone silent while calls wait for it.
//
// The timeout of a ping cannot do that, because on a slow link the ping and its answer wait behind large messages. Here any byte that
// arrives is a sign of life, be it the answer to a ping or a part of a response. During a large request nothing arrives, so the node is
// asked on a second connection. Time is counted in ticks, so that a blocked event loop does not look like a silent node.

import type { Socket } from 'node:net';
import type { Client, ClientUnaryCall, Metadata } from '@grpc/grpc-js';
import { asBuffer } from './convert.js';

const TICK_MS = 250;
/** A node is given up after this time without a sign of life. Pings are sent each second. */
export const SILENCE_MS = 3000;
/** After this time, the second connection is used. */
const ASK_MS = 1000;
/** A node closes a connection from which it reads nothing for 20 s, and no ping follows one whose answer waits behind a response. */
const MUTE_MS = 4000;
/** Half of 1 Mbit/s. If requests take longer than at this rate, the connection is broken. */
const SLOW_LINK_BYTES_PER_MS = 60;
/** More than this in a tick is not just pings and heartbeats. */
const RECEIVING_BYTES = 1024;
const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
/** Limits the number of unanswered health checks. */
const CHECK_MS = 60_000;

export class Watch {
  /** The last connection was ended because of its silence. */
  hasTimedOut = false;
  /** Usually one. A channel has more while it tries several addresses, or leaves a node that stops. */
  readonly #sockets = new Set<Socket>();
  readonly #checks = new Set<ClientUnaryCall>();
  #client?: Client;
  #second?: Client;
  #timer?: NodeJS.Timeout;
  #calls = 0;
  #requestBytes = 0;
  /** The id of the node. It is empty if the response does not name one. */
  #node?: string;
  #isIdentifying = false;
  #isAsking = false;
  #bytes = { read: 0, written: 0 };
  /** The times since the last byte was read, since the last sign of life on either connection, and since the last byte was written. */
  #silentMs = 0;
  #missingMs = 0;
  #muteMs = 0;
  #receivedAt = -Infinity;

  /** `openSecond` returns a client with its own connection to the same address. */
  constructor(private readonly openSecond: () => Client) {}

  /** Whether a response may be on its way over a slow link. */
  get isReceiving(): boolean {
    return performance.now() - this.#receivedAt < SILENCE_MS;
  }

  /** Adds a new connection of the channel. */
  add(socket: Socket): void {
    this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)));
    this.#node = undefined;
    this.hasTimedOut = false;
  }

  /** Must precede each call. */
  begin(client: Client, requestBytes: number): void {
    this.#client = client;
    this.#calls++;
    this.#requestBytes += requestBytes;
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
    if (this.#node !== undefined || this.#isIdentifying || this.#uploadMs < ASK_MS) return;
    // This check is ahead of the request that may congest the connection.
    this.#isIdentifying = true;
    this.#check(client, (node) => {
      this.#isIdentifying = false;
      this.#node = node;
    });
  }

  end(requestBytes: number): void {
    this.#calls--;
    this.#requestBytes -= requestBytes;
  }

  get #uploadMs(): number {
    return this.#requestBytes / SLOW_LINK_BYTES_PER_MS;
  }

  #tick(): void {
    if (this.#calls === 0) return this.#rest();
    const bytes = { read: 0, written: 0 };
    for (const socket of this.#sockets) {
      bytes.read += socket.bytesRead;
      bytes.written += socket.bytesWritten;
    }
    const hasRead = bytes.read !== this.#bytes.read;
    this.#silentMs = hasRead ? 0 : this.#silentMs + TICK_MS;
    this.#missingMs = hasRead ? 0 : this.#missingMs + TICK_MS;
    this.#muteMs = bytes.written === this.#bytes.written ? this.#muteMs + TICK_MS : 0;
    if (bytes.read - this.#bytes.read > RECEIVING_BYTES) this.#receivedAt = performance.now();
    this.#bytes = bytes;
    if (this.#missingMs >= SILENCE_MS) return this.#giveUp();
    if (this.#missingMs >= ASK_MS && this.#silentMs <= this.#uploadMs) this.#askOnSecond();
    if (this.#muteMs >= MUTE_MS && this.#client) {
      this.#muteMs = 0;
      this.#check(this.#client, () => {});
    }
  }

  #askOnSecond(): void {
    if (this.#isAsking || this.#node === undefined) return;
    this.#isAsking = true;
    const second = (this.#second ??= this.openSecond());
    this.#check(second, (node) => {
      this.#isAsking = false;
      if (node !== undefined && node === this.#node) this.#missingMs = 0;
      // Behind a load balancer, the next connection may lead to the right node.
      else if (second === this.#second) this.#closeSecond();
    });
  }

  /** Passes the id of the node that answers a health check to `done`, or undefined after a failure. */
  #check(client: Client, done: (node: string | undefined) => void): void {
    let node = '';
    try {
      const call = client.makeUnaryRequest(HEALTH_CHECK, asBuffer, asBuffer, Buffer.of(), { deadline: Date.now() + CHECK_MS }, (error) => {
        this.#checks.delete(call);
        done(error ? undefined : node);
      });
      this.#checks.add(call.on('metadata', (headers: Metadata) => (node = String(headers.get('millstream-node')[0] ?? ''))));
    } catch {
      // The channel was closed, and its calls are about to end.
      done(undefined);
    }
  }

  #giveUp(): void {
    this.hasTimedOut = true;
    this.#silentMs = this.#missingMs = 0;
    for (const socket of this.#sockets) socket.destroy();
    this.#cancelChecks();
  }

  #rest(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    // They would keep the process alive.
    this.#cancelChecks();
  }

  #cancelChecks(): void {
    for (const check of this.#checks) check.cancel();
    this.#closeSecond();
  }

  #closeSecond(): void {
    this.#second?.close();
    this.#second = undefined;
  }
}
