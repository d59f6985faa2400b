export { Batch } from './batch.js';
export { Client } from './client.js';
export { DeadLetter, Entry } from './entry.js';
export {
  AbortError, AccessDeniedError, AlreadyExistsError, ClosedError, ConflictError, DecodeError, InvalidArgumentError, MillstreamError,
  NotFoundError, OutcomeUnknownError, QueueFullError, RefusedError, StreamFullError, TrimmedError, UnavailableError, type Reason,
} from './errors.js';
export { Delivery, Reject, Retry, Wait, type BulkHandler, type ConsumeOptions, type Handler } from './handler.js';
export { jsonFields } from './json.js';
export { optionsFromEnv, type ClientOptions, type TlsOptions } from './options.js';
export type { Producer, ProducerOptions } from './producer.js';
export { shutdownSignal } from './signals.js';
export type { OpenTelemetry } from './tracing.js';
export type * from './types.js';
