// A call of Consume that outlives its connections: it reconnects, extends leases, and repeats unconfirmed settlements.

import { create, fromBinary, toBinary, type MessageInitShape } from '@bufbuild/protobuf';
import type { StatusObject } from '@grpc/grpc-js';
import type { Connection } from './connection.js';
import { Failure } from './failure.js';
import * as pb from './gen/millstream/v1/delivery_service_pb.js';
import type { Duplex, Transport } from './transport.js';

/** With the longest reasons, a message stays below the 4 MiB that a node accepts. */
const MESSAGE_SETTLEMENTS_MAX = 1000;

export type Outcome = Pick<pb.Settlement, 'action'> & Partial<Pick<pb.Settlement, 'reason' | 'delayMs'>>;

export interface Listener {
  delivered(entries: pb.LeasedEntry[]): void;
  leaseLost(entry: pb.LeasedEntry): void;
  disconnected(error: Error): void;
  /** `isSettled` may have changed. */
  progressed(): void;
}

export function toSettlement({ entry, token }: pb.LeasedEntry, { action, reason, delayMs }: Outcome): pb.Settlement {
  return create(pb.SettlementSchema, { id: entry?.id, token, action, reason, delayMs });
}

export class Subscription {
  /** The deliveries whose leases are extended, by token. */
  readonly #held = new Map<bigint, pb.LeasedEntry>();
  readonly #unconfirmed = new Map<bigint, pb.Settlement>();
  #draining = false;
  /** A node has been asked for entries, so some can be on their way even before `started`. */
  #isCalling = false;
  #leaseMs = 0n;
  #extension?: NodeJS.Timeout;
  /** The current call, from the server's `started` on. */
  #call?: { duplex: Duplex; unsent: pb.Settlement[]; extending: Set<bigint>; drained: boolean };

  constructor(private readonly transport: Transport, private readonly start: pb.ConsumeStart, private readonly listener: Listener) {}

  /** After `drain`: no further entries arrive, and all settlements are confirmed. */
  get isSettled(): boolean {
    return this.#unconfirmed.size === 0 && (this.#call?.drained ?? !this.#isCalling);
  }

  /** The number of results of handlers that no node has confirmed. */
  get unconfirmedResults(): number {
    return [...this.#unconfirmed.values()].filter(({ action }) => action !== pb.SettleAction.RELEASE).length;
  }

  /** Throws after an abort, after a refusal, or if the first call does not start within `timeoutMs`. */
  async run(timeoutMs: number, signal: AbortSignal): Promise<never> {
    let firstDeadline = performance.now() + timeoutMs;
    for (let failures = 0; ; failures++) {
      const node = this.transport.current;
      const deadline = Math.min(firstDeadline, performance.now() + timeoutMs);
      const failure = await this.#serve(node, deadline, signal).catch((error: unknown) => error);
      const hadStarted = this.#call !== undefined;
      this.#call = undefined;
      this.#isCalling = false;
      clearTimeout(this.#extension);
      this.transport.checkActive(signal);
      if (!(failure instanceof Failure)) throw failure;
      if (!failure.retryable) throw failure.toError(false);
      this.transport.moveOn(node, failure);
      if (hadStarted) {
        firstDeadline = Infinity;
        failures = 0;
        this.listener.disconnected(failure.toError(false));
      }
      this.listener.progressed();
      const pauseMs = failure.pauseMs(failures);
      if (performance.now() + pauseMs >= firstDeadline) throw failure.toError(false);
      await this.transport.pause(pauseMs, signal);
    }
  }

  /** Asks for no further entries. */
  drain(): void {
    this.#draining = true;
    if (this.#call) send(this.#call.duplex, { message: { case: 'drain', value: true } });
  }

  holds({ token }: pb.LeasedEntry): boolean {
    return this.#held.has(token);
  }

  /** Stops extending a lease. */
  forget({ token }: pb.LeasedEntry): void {
    this.#held.delete(token);
  }

  /** Ends a delivery, unless it is lost or forgotten. */
  settle(entry: pb.LeasedEntry, outcome: Outcome): void {
    if (!this.#held.delete(entry.token)) return;
    const settlement = toSettlement(entry, outcome);
    this.#unconfirmed.set(entry.token, settlement);
    this.#queue(settlement);
  }

  /** Processes the responses of one call until it fails. The first one must arrive before `deadline`. */
  async #serve(node: Connection, deadline: number, signal: AbortSignal): Promise<never> {
    const duplex = await this.transport.duplex(node, pb.DeliveryService.method.consume, deadline, signal);
    this.#isCalling = true;
    // A node can answer pings without serving calls.
    const timer = setTimeout(() => duplex.cancel(), Math.max(0, deadline - performance.now()));
    try {
      return await new Promise<never>((_, reject: (error: Error) => void) => {
        duplex.on('status', (ended: StatusObject) => reject(Failure.of(node.address, ended)));
        duplex.on('data', (bytes: Buffer) => {
          clearTimeout(timer);
          try {
            this.#receive(duplex, fromBinary(pb.ConsumeResponseSchema, bytes));
          } catch (error) {
            reject(error as Error);
          }
        });
        send(duplex, { message: { case: 'start', value: this.start } });
      });
    } finally {
      clearTimeout(timer);
      duplex.removeAllListeners('data').cancel();
    }
  }

  #receive(duplex: Duplex, { message }: pb.ConsumeResponse): void {
    switch (message.case) {
      case 'started':
        this.#call = { duplex, unsent: [], extending: new Set(), drained: false };
        if (this.#draining) this.drain();
        // The token makes a repeated settlement harmless.
        for (const settlement of this.#unconfirmed.values()) this.#queue(settlement);
        this.#extendLeases(message.value.leaseMs);
        break;
      case 'entries':
        if (message.value.leaseMs !== this.#leaseMs) this.#extendLeases(message.value.leaseMs);
        for (const entry of message.value.entries) this.#held.set(entry.token, entry);
        this.listener.delivered(message.value.entries);
        break;
      case 'settled':
        for (const result of message.value.results) this.#confirm(result);
        break;
      case 'drained':
        if (this.#call) this.#call.drained = true;
    }
    this.listener.progressed();
  }

  #confirm({ token, action, accepted }: pb.SettlementResult): void {
    if (action !== pb.SettleAction.EXTEND) {
      this.#unconfirmed.delete(token);
      return;
    }
    this.#call?.extending.delete(token);
    const entry = this.#held.get(token);
    if (entry && !accepted) {
      this.forget(entry);
      this.listener.leaseLost(entry);
    }
  }

  /** Extends all leases now, and again after each third of the lease. */
  #extendLeases(leaseMs: bigint): void {
    if (!this.#call) return;
    for (const [token, entry] of this.#held) {
      if (this.#call.extending.has(token)) continue;
      this.#call.extending.add(token);
      this.#queue(toSettlement(entry, { action: pb.SettleAction.EXTEND }));
    }
    this.#leaseMs = leaseMs;
    clearTimeout(this.#extension);
    this.#extension = setTimeout(() => this.#extendLeases(leaseMs), Number(leaseMs) / 3);
  }

  /** Sends a settlement together with the others of this turn of the event loop, if there is a call. */
  #queue(settlement: pb.Settlement): void {
    const call = this.#call;
    if (call?.unsent.push(settlement) !== 1) return;
    setImmediate(() => {
      while (call === this.#call && call.unsent.length > 0) {
        send(call.duplex, { message: { case: 'settle', value: { settlements: call.unsent.splice(0, MESSAGE_SETTLEMENTS_MAX) } } });
      }
    });
  }
}

/** The window of the call limits what can wait in its buffer. */
function send(duplex: Duplex, request: MessageInitShape<typeof pb.ConsumeRequestSchema>): void {
  duplex.write(toBinary(pb.ConsumeRequestSchema, create(pb.ConsumeRequestSchema, request)));
}
