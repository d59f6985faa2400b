// Spans by OpenTelemetry's conventions for messaging, and W3C's trace context in the fields of an entry.

import { create } from '@bufbuild/protobuf';
import type { Operation } from './batch.js';
import type { Entry } from './entry.js';
import { invalid } from './errors.js';
import { FieldSchema, type Field } from './gen/millstream/v1/common_pb.js';

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  traceState?: { serialize(): string };
}

interface Span {
  spanContext(): SpanContext;
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { code: number; message?: string }): unknown;
  end(): void;
}

interface Tracer {
  startSpan(name: string, options?: object, context?: unknown): Span;
}

/** What the library uses of the package `@opentelemetry/api`, on which it does not depend. Pass that whole module. */
export interface OpenTelemetry {
  ROOT_CONTEXT: unknown;
  context: { active(): unknown; with(context: unknown, run: () => unknown): unknown };
  trace: {
    getTracer(name: string): Tracer;
    setSpan(context: never, span: never): unknown;
    setSpanContext(context: never, spanContext: never): unknown;
  };
  createTraceState(text: string): { serialize(): string };
}

/** A request or an operation with one entry. */
interface NewEntry {
  stream: string;
  fields: Field[];
}

const [PRODUCER, CONSUMER] = [3, 4];
const ERROR = 2;
const TRACEPARENT = /^[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-|$)/;
const TRACEPARENT_NAME = Buffer.from('traceparent');

/** @internal */
export class Tracing {
  readonly #tracer: Tracer;

  constructor(private readonly api: OpenTelemetry) {
    if (typeof api?.trace?.getTracer !== 'function') throw invalid('tracing', "must be the module: import * as tracing from '@opentelemetry/api'");
    this.#tracer = api.trace.getTracer('millstream');
  }

  /** Sends a copy of a request within a span, if it has entries. That span is added to those that have no trace yet. */
  send<R extends object, T>(method: string, request: R, send: (request: R) => Promise<T>): Promise<T> {
    const copy = { ...request } as R & { operations: Operation[] };
    let entries: NewEntry[] = [];
    if (method === 'Append' || method === 'Schedule') {
      entries = [copy as unknown as NewEntry];
    } else if (method === 'Batch') {
      copy.operations = (copy.operations ?? []).map(({ operation }) => {
        if (operation?.case !== 'append' && operation?.case !== 'schedule') return { operation };
        entries.push({ ...operation.value } as NewEntry);
        return { operation: { case: operation.case, value: entries.at(-1) } } as Operation;
      });
    }
    return entries.length === 0 ? send(request) : this.#run(this.#produce('send', entries), () => send(copy));
  }

  /** Adds a span to an entry that is sent later, together with those of other traces. */
  create(entry: NewEntry): void {
    this.#produce('create', [entry]).end();
  }

  /**
   * Runs `handle` in the span of a call of the handler. It is linked to the trace of each entry, and continues that of a lone one.
   * `handle` gets a function that reports an error.
   */
  process(stream: string, group: string, entries: Entry[], handle: (fail: (error: unknown) => void) => Promise<void>): Promise<void> {
    const { ROOT_CONTEXT, trace } = this.api;
    const links = entries.flatMap((entry) => this.#linkTo(entry) ?? []);
    const isLone = entries.length === 1;
    const parent = isLone && links[0] ? trace.setSpanContext(ROOT_CONTEXT as never, links[0].context as never) : ROOT_CONTEXT;
    const attributes = {
      ...attributesOf('process', stream),
      'messaging.consumer.group.name': group,
      ...(isLone ? { 'messaging.message.id': entries[0]!.id } : { 'messaging.batch.message_count': entries.length }),
    };
    const span = this.#tracer.startSpan(`process ${stream}`, { kind: CONSUMER, attributes, links }, parent);
    return this.#run(span, () => handle((error) => fail(span, error)));
  }

  #linkTo({ fields }: Entry): { context: object } | undefined {
    const [, traceId, spanId, flags] = TRACEPARENT.exec(fields.traceparent ?? '') ?? [];
    if (!flags) return undefined;
    const traceState = fields.tracestate ? this.api.createTraceState(fields.tracestate) : undefined;
    return { context: { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true } };
  }

  #produce(operation: string, entries: NewEntry[]): Span {
    const stream = entries.every((entry) => entry.stream === entries[0]!.stream) ? entries[0]!.stream : undefined;
    const name = stream === undefined ? operation : `${operation} ${stream}`;
    const span = this.#tracer.startSpan(name, { kind: PRODUCER, attributes: attributesOf(operation, stream) });
    const { traceId, spanId, traceFlags, traceState } = span.spanContext();
    const parent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
    if (!TRACEPARENT.test(parent)) return span;
    const texts = Object.entries({ traceparent: parent, tracestate: traceState?.serialize() ?? '' }).filter(([, value]) => value);
    const added = texts.map(([name, value]) => create(FieldSchema, { name: Buffer.from(name), value: Buffer.from(value) }));
    for (const entry of entries) {
      if (entry.fields.length > 0 && !entry.fields.some(({ name }) => TRACEPARENT_NAME.equals(name))) entry.fields = [...entry.fields, ...added];
    }
    return span;
  }

  async #run<T>(span: Span, work: () => Promise<T>): Promise<T> {
    const { context, trace } = this.api;
    try {
      return await (context.with(trace.setSpan(context.active() as never, span as never), work) as Promise<T>);
    } catch (error) {
      fail(span, error);
      throw error;
    } finally {
      span.end();
    }
  }
}

function attributesOf(operation: string, stream: string | undefined): Record<string, string | undefined> {
  return {
    'messaging.system': 'millstream',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.destination.name': stream,
  };
}

function fail(span: Span, error: unknown): void {
  span.setAttribute('error.type', error instanceof Error ? error.name : '_OTHER');
  span.setStatus({ code: ERROR, message: error instanceof Error ? error.message : undefined });
}
