// The choice of a node, and single attempts of calls.

import { setImmediate } from 'node:timers/promises';
import type { DescMethod } from '@bufbuild/protobuf';
import { Metadata, status, type ClientDuplexStream, type StatusObject } from '@grpc/grpc-js';
import { Connection } from './connection.js';
import { asBuffer } from './convert.js';
import { ClosedError } from './errors.js';
import { Failure } from './failure.js';
import type { Login } from './login.js';
import type { Settings } from './options.js';
import { onAbort, throwIfAborted } from './signals.js';

/** How long a node that failed is not preferred as the leader. The client may reach it only through the others. */
const AVOID_MS = 30_000;
/** The time between two checks whether a late response still arrives. */
const OVERTIME_CHECK_MS = 1000;

/** The metadata that name the cluster with which this client stays. The node decides. */
const CLUSTER = 'millstream-cluster';
/** The metadata with which a follower refuses a call of Consume if the client can go to the leader instead. */
const ENDPOINTS = 'millstream-endpoints';

/** How much longer than its deadline an attempt may take, because of a slow link. */
export interface Overtime {
  requestMs: number;
  /** It applies only while data arrives. */
  responseMs: number;
}

export type Duplex = ClientDuplexStream<Uint8Array, Buffer>;

export class Transport {
  /** The node that gets the next attempt. */
  current: Connection;
  readonly #nodes: Connection[];
  readonly #avoidedUntil = new Map<Connection, number>();
  readonly #metadata = new Metadata();
  readonly #login?: Login;
  readonly #closed = new AbortController();

  constructor({ addresses, tls, login }: Settings) {
    this.#nodes = addresses.map((address) => new Connection(address, tls));
    this.current = this.#nodes[0]!;
    this.#login = login;
    this.#metadata.set(CLUSTER, 'new');
    if (login) this.#metadata.set('authorization', login.authorization);
  }

  /** Returns what classifies the end of a call that starts now. A refused password is retryable if its file has a new one. */
  classifier(node: Connection): (ended: StatusObject) => Failure {
    const login = this.#login;
    const sent = login?.authorization;
    const [sentCluster] = this.#metadata.get(CLUSTER);
    return (ended) => {
      const failure = node.failureOf(ended);
      const { cluster } = failure.metadata;
      if (cluster && cluster !== sentCluster) {
        // Of concurrent attempts, the first one decides.
        if (this.#metadata.get(CLUSTER)[0] === sentCluster) this.#metadata.set(CLUSTER, cluster);
        failure.repeatsAtOnce = true;
      }
      if (login && failure.reason === 'UNAUTHENTICATED') {
        login.renew();
        this.#metadata.set('authorization', login.authorization);
        failure.retryable = login.authorization !== sent;
        if (failure.retryable) failure.message += '; the next attempt has the new password';
      }
      return failure;
    };
  }

  /** Selects the leader or the next node after a retryable failure, unless another call has already left the node. */
  moveOn(failed: Connection, { reason, metadata }: Failure): void {
    if (this.current !== failed || reason === 'OVERLOADED' || reason === 'DISK_FULL' || reason === 'STREAM_FULL') return;
    if (reason === 'UNSPECIFIED') this.#avoidedUntil.set(failed, performance.now() + AVOID_MS);
    this.current = this.#nodes[(this.#nodes.indexOf(failed) + 1) % this.#nodes.length]!;
    this.#prefer(metadata.leader_address);
  }

  /** Makes one attempt until `deadline`, a time of `performance.now`. Throws Failure; before sending, also as `checkActive`. */
  async unary(
    node: Connection, method: DescMethod, request: Uint8Array, deadline: number, overtime: Overtime, signal?: AbortSignal,
  ): Promise<Buffer> {
    this.checkActive(signal);
    const client = await node.ready(deadline, signal);
    this.checkActive(signal);
    const leftMs = deadline - performance.now();
    if (leftMs <= 0) throw Failure.timeout('the time limit passed before the call was sent');
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + Math.ceil(leftMs + overtime.requestMs + overtime.responseMs) };
      const failureOf = this.classifier(node);
      node.watch.begin(client, request.length);
      const done = (error: StatusObject | null, response?: Buffer): void => {
        unsubscribe();
        clearTimeout(timer);
        node.watch.end(request.length);
        if (error) reject(failureOf(error));
        else resolve(response!);
      };
      const call = withoutStacks(() => client.makeUnaryRequest(pathOf(method), asBuffer, asBuffer, request, this.#metadata, options, done));
      const unsubscribe = this.#onEnd(signal, () => call.cancel());
      const checkArrival = (): void => {
        if (node.watch.isReceiving) return void (timer = setTimeout(checkArrival, OVERTIME_CHECK_MS));
        reject(node.failureOf({ code: status.DEADLINE_EXCEEDED, details: 'no response arrived in time', metadata: new Metadata() }));
        call.cancel();
      };
      let timer = overtime.responseMs > 0 ? setTimeout(checkArrival, leftMs) : undefined;
      // A follower that has forwarded the call names the leader, where calls are faster.
      call.on('metadata', (headers: Metadata) => this.#prefer(headers.get('millstream-leader')[0]));
    });
  }

  /**
   * Starts a bidirectional call. `deadline` applies only to the connection. With `seeksLeader`, a follower may end the call with
   * NOT_LEADER. Throws as `unary`.
   */
  async duplex(node: Connection, method: DescMethod, seeksLeader: boolean, deadline: number, signal: AbortSignal): Promise<Duplex> {
    this.checkActive(signal);
    const client = await node.ready(deadline, signal);
    this.checkActive(signal);
    const metadata = this.#metadata.clone();
    if (seeksLeader) metadata.set(ENDPOINTS, this.#nodes.filter((other) => !this.#isAvoided(other)).map(({ address }) => address).join());
    const call = client.makeBidiStreamRequest(pathOf(method), asBuffer, asBuffer, metadata);
    node.watch.begin(client, 0);
    call.on('status', () => node.watch.end(0));
    // The status repeats the error.
    return call.on('error', () => {}).on('status', this.#onEnd(signal, () => call.cancel()));
  }

  /** Waits between attempts. Returns early after an abort or `close`. */
  async pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    let unsubscribe: (() => void) | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, ms);
      unsubscribe = this.#onEnd(signal, resolve);
    });
    clearTimeout(timer);
    unsubscribe?.();
  }

  /** Throws AbortError or ClosedError if a call must end. */
  checkActive(signal: AbortSignal | undefined): void {
    throwIfAborted(signal);
    if (this.#closed.signal.aborted) throw new ClosedError('the client is closed');
  }

  close(): void {
    this.#closed.abort();
    for (const node of this.#nodes) node.close();
  }

  #onEnd(signal: AbortSignal | undefined, callback: () => void): () => void {
    const subscriptions = [onAbort(signal, callback), onAbort(this.#closed.signal, callback)];
    return () => subscriptions.forEach((unsubscribe) => unsubscribe());
  }

  #prefer(leaderAddress: unknown): void {
    const leader = this.#nodes.find((node) => node.address === leaderAddress);
    if (leader && !this.#isAvoided(leader)) this.current = leader;
  }

  #isAvoided(node: Connection): boolean {
    return performance.now() < (this.#avoidedUntil.get(node) ?? 0);
  }
}

/** Lets a call that begins in this turn of the event loop leave the process, which work in promises alone would prevent. */
export async function untilSent(): Promise<void> {
  await setImmediate();
  await setImmediate();
}

/** grpc-js records the stack at each call, for errors that this library replaces. That takes a twentieth of the time of a job. */
function withoutStacks<T>(start: () => T): T {
  const limit = Error.stackTraceLimit;
  // Unlike an assignment, this does not throw with --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return start();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', limit);
  }
}

function pathOf(method: DescMethod): string {
  return `/${method.parent.typeName}/${method.name}`;
}
