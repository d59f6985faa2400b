// A call of Consume that outlives its connections: it reconnects, extends leases, and repeats unconfirmed settlements.

import { create, fromBinary } from '@bufbuild/protobuf';
import type { StatusObject } from '@grpc/grpc-js';
import type { Connection } from './connection.js';
import { Failure } from './failure.js';
import * as pb from './gen/millstream/v1/delivery_service_pb.js';
import { Leases, type Lease } from './leases.js';
import { Outbox } from './outbox.js';
import { within } from './signals.js';
import type { Duplex, Transport } from './transport.js';

/** The time between two reports of a lasting failure. The contract of workers allows 10 s. */
const REPORT_MS = 8000;
/** How long a node may take to end the call, and to delete the consumer before that. */
const CLOSE_MS = 1000;

export type Outcome = Pick<pb.Settlement, 'action'> & Partial<Pick<pb.Settlement, 'reason' | 'delayMs' | 'holdTenant'>>;

export interface Listener {
  delivered(entries: pb.LeasedEntry[]): void;
  leaseLost(entry: pb.LeasedEntry): void;
  /** The entry was deleted together with its pending id. */
  cancelled(entry: pb.LeasedEntry): void;
  disconnected(error: Error): void;
  /** Called after the first attempt to connect that fails, and then at intervals. */
  cannotConnect(error: Error): void;
  /** `isSettled` or the result of `prepare` may have changed. */
  progressed(): void;
}

interface Call {
  readonly duplex: Duplex;
  readonly outbox: Outbox;
  readonly heartbeatMs: number;
  heartbeatAt: number;
  maxEntries: number;
  drained: boolean;
}

export function toSettlement({ entry, token }: pb.LeasedEntry, { action, reason, delayMs, holdTenant }: Outcome): pb.Settlement {
  return create(pb.SettlementSchema, { id: entry?.id, token, action, reason, delayMs, holdTenant });
}

export class Subscription {
  readonly #leases = new Leases();
  readonly #unconfirmed = new Map<bigint, pb.Settlement>();
  #maxEntries: number;
  #draining = false;
  #isClosed = false;
  /** A node has been asked for entries, so some can be on their way even before `started`. */
  #isCalling = false;
  #ticks?: NodeJS.Timeout;
  /** That of the last call of `prepare`. */
  #preparedToken?: bigint;
  /** The current call, from the server's `started` on. */
  #call?: Call;
  /** Exists while attempts to connect fail. */
  #outage?: { failure: Failure; reports: NodeJS.Timeout };

  constructor(private readonly transport: Transport, private readonly start: pb.ConsumeStart, private readonly listener: Listener) {
    this.#maxEntries = start.maxEntries;
  }

  /** After `drain`: no further entries arrive, and all settlements are confirmed. */
  get isSettled(): boolean {
    return this.#unconfirmed.size === 0 && (this.#call?.drained ?? !this.#isCalling);
  }

  /** The number of results of handlers that no node has confirmed. */
  get unconfirmedResults(): number {
    return [...this.#unconfirmed.values()].filter(({ action }) => action !== pb.SettleAction.RELEASE).length;
  }

  /** Whether no node has confirmed a release yet. */
  get isReleasing(): boolean {
    return this.#unconfirmed.values().some(({ action }) => action === pb.SettleAction.RELEASE);
  }

  /** Whether a node has accepted the call. */
  get isConnected(): boolean {
    return this.#call !== undefined;
  }

  /** Whether the window allows no further entry. */
  get isFull(): boolean {
    return this.#leases.count >= this.#maxEntries || this.#leases.bytes >= this.start.maxBytes;
  }

  /** Returns after `close`. Throws after an abort, after a refusal, or if the first call does not start within `timeoutMs`. */
  async run(timeoutMs: number, signal: AbortSignal): Promise<void> {
    let firstDeadline = performance.now() + timeoutMs;
    let [seeksLeader, isRedirected] = [true, false];
    try {
      for (let failures = 0; ; failures++) {
        const node = this.transport.current;
        const now = performance.now();
        // If the leader is silent, time must remain for a follower.
        const deadline = now + Math.min(firstDeadline - now, timeoutMs) / (isRedirected ? 2 : 1);
        const failure = await this.#serve(node, seeksLeader, deadline, signal).catch((error: unknown) => error);
        const hadStarted = this.#call !== undefined;
        this.#call = undefined;
        this.#isCalling = false;
        if (this.#isClosed) return;
        this.transport.checkActive(signal);
        if (!(failure instanceof Failure)) throw failure;
        if (failure.repeatsAtOnce) continue;
        if (!failure.retryable) throw failure.toError(false);
        this.transport.moveOn(node, failure);
        isRedirected = seeksLeader && failure.reason === 'NOT_LEADER';
        if (isRedirected) {
          // Any node will do from now on, because the leader may be out of reach, or name another node in turn.
          seeksLeader = false;
          continue;
        }
        if (hadStarted) {
          seeksLeader = true;
          firstDeadline = Infinity;
          failures = 0;
          this.listener.disconnected(failure.toError(false));
        } else {
          this.#noteOutage(failure);
        }
        this.listener.progressed();
        const pauseMs = failure.pauseMs(failures);
        if (performance.now() + pauseMs >= firstDeadline) throw failure.toError(false);
        await this.transport.pause(pauseMs, signal);
      }
    } finally {
      this.#endOutage();
    }
  }

  /** Asks for no further entries. */
  drain(): void {
    this.#draining = true;
    this.#call?.outbox.send({ case: 'drain', value: true });
  }

  /** Ends the call in the orderly way, after which the node deletes a generated consumer. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const call = this.#call;
    if (!call || !this.isSettled) return;
    call.outbox.close();
    await within(CLOSE_MS, new Promise((resolve) => call.duplex.end().once('status', () => resolve())));
  }

  /** Changes the number of unsettled entries that nodes deliver. It takes effect before later settlements. */
  resize(maxEntries: number): void {
    this.#maxEntries = maxEntries;
    const call = this.#call;
    if (!call || call.maxEntries === maxEntries) return;
    call.maxEntries = maxEntries;
    call.outbox.send({ case: 'maxEntries', value: maxEntries });
  }

  /**
   * Prepares for a call of the handler, which may block the event loop. Returns false until the leases would outlast that: old ones are
   * extended, and their extensions and results have left the process.
   */
  prepare(entries: pb.LeasedEntry[], now: number): boolean {
    if (!this.#call) return false;
    const { token } = entries[0]!;
    const { freshMs } = this.#leases;
    // Other code may block each turn of the loop for longer than `freshMs`, so one extension for these entries must suffice.
    this.#leases.renew(token === this.#preparedToken ? this.#leases.durationMs / 3 : freshMs, now, this.#extend);
    this.#preparedToken = token;
    return now - this.#call.outbox.oldestLease < freshMs && !entries.some((entry) => this.#leases.get(entry.token)?.doubtful);
  }

  holds({ token }: pb.LeasedEntry): boolean {
    return this.#leases.get(token) !== undefined;
  }

  /** Stops extending a lease. */
  forget(entry: pb.LeasedEntry): void {
    this.#leases.delete(entry);
  }

  /** Ends a delivery, unless it is lost or forgotten. */
  settle(entry: pb.LeasedEntry, outcome: Outcome): void {
    const lease = this.#leases.get(entry.token);
    if (!lease) return;
    this.forget(entry);
    const settlement = toSettlement(entry, outcome);
    this.#unconfirmed.set(entry.token, settlement);
    // Other consumers wait for a released entry, so `prepare` must let no handler block its way.
    this.#call?.outbox.settle(settlement, outcome.action === pb.SettleAction.RELEASE ? -Infinity : lease.renewedAt);
  }

  /** Processes the responses of one call until it ends. The first one must arrive before `deadline`. */
  async #serve(node: Connection, seeksLeader: boolean, deadline: number, signal: AbortSignal): Promise<never> {
    const failureOf = this.transport.classifier(node);
    const duplex = await this.transport.duplex(node, pb.DeliveryService.method.consume, seeksLeader, deadline, signal);
    const outbox = new Outbox(duplex, () => this.listener.progressed());
    this.#isCalling = true;
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<never>((_, reject: (error: Error) => void) => {
        // A node can answer pings without serving calls.
        const giveUp = (): void => reject(Failure.timeout(`${node.name}: the node did not start the call in time`));
        timer = setTimeout(giveUp, Math.max(0, deadline - performance.now()));
        duplex.on('status', (ended: StatusObject) => reject(failureOf(ended)));
        duplex.on('data', (bytes: Buffer) => {
          clearTimeout(timer);
          try {
            this.#receive(duplex, outbox, fromBinary(pb.ConsumeResponseSchema, bytes));
          } catch (error) {
            reject(error as Error);
          }
        });
        outbox.send({ case: 'start', value: this.start });
      });
    } finally {
      clearTimeout(timer);
      clearInterval(this.#ticks);
      this.#leases.callEnded();
      outbox.close();
      duplex.removeAllListeners('data').cancel();
    }
  }

  #receive(duplex: Duplex, outbox: Outbox, { message }: pb.ConsumeResponse): void {
    switch (message.case) {
      case 'started': {
        const heartbeatMs = Number(message.value.heartbeatMs);
        this.#call = { duplex, outbox, heartbeatMs, heartbeatAt: performance.now(), maxEntries: this.start.maxEntries, drained: false };
        this.#endOutage();
        this.resize(this.#maxEntries);
        if (this.#draining) this.drain();
        // The token makes a repeated settlement harmless.
        for (const settlement of this.#unconfirmed.values()) outbox.settle(settlement, -Infinity);
        this.#restartLeases(Number(message.value.leaseMs));
        break;
      }
      case 'entries':
        this.#noteLease(Number(message.value.leaseMs));
        this.#leases.add(message.value.entries, performance.now());
        this.listener.delivered(message.value.entries);
        break;
      case 'heartbeat':
        this.#noteLease(Number(message.value.leaseMs));
        break;
      case 'settled':
        for (const result of message.value.results) this.#confirm(result);
        break;
      case 'cancelled':
        for (const entry of this.#leases.find(message.value.ids)) this.listener.cancelled(entry);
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
    const lease = this.#leases.get(token);
    if (!lease) return;
    if (accepted) return this.#leases.confirm(lease);
    this.forget(lease.entry);
    this.listener.leaseLost(lease.entry);
  }

  #noteLease(leaseMs: number): void {
    if (leaseMs !== this.#leases.durationMs) this.#restartLeases(leaseMs);
  }

  /** Extends all leases now, and again after each third of `leaseMs`. */
  #restartLeases(leaseMs: number): void {
    this.#leases.durationMs = leaseMs;
    this.#leases.renew(0, performance.now(), this.#extend);
    clearInterval(this.#ticks);
    this.#ticks = setInterval(() => this.#tick(), this.#leases.tickMs);
  }

  #tick(): void {
    const [call, now] = [this.#call, performance.now()];
    this.#leases.noteAwake(now);
    this.#leases.renew(this.#leases.durationMs / 3, now, this.#extend);
    // The node delivers nothing to a worker that has been silent for most of a lease, and batches are not sent on this call.
    if (!call || now - call.heartbeatAt < Math.min(call.heartbeatMs, this.#leases.durationMs / 3)) return;
    call.heartbeatAt = now;
    call.outbox.send({ case: 'heartbeat', value: true });
  }

  readonly #extend = ({ entry, renewedAt }: Lease): void => {
    this.#call?.outbox.settle(toSettlement(entry, { action: pb.SettleAction.EXTEND }), renewedAt);
  };

  #noteOutage(failure: Failure): void {
    if (this.#outage) {
      this.#outage.failure = failure.after(this.#outage.failure);
      return;
    }
    const report = (): void => this.listener.cannotConnect(outage.failure.toError(false));
    const outage = (this.#outage = { failure, reports: setInterval(report, REPORT_MS) });
    report();
  }

  #endOutage(): void {
    clearInterval(this.#outage?.reports);
    this.#outage = undefined;
  }
}
