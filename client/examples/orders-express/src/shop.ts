// What the service and the workers share: the events, the names of the keys, and the connection.
import * as tracing from '@opentelemetry/api';
import { BatchSpanProcessor, ConsoleSpanExporter, NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { Client, optionsFromEnv } from 'millstream-client';
import { z } from 'zod';

export const EVENTS = 'shop:events';
export const TOTALS = 'shop:totals';
export const NIGHTS = 'shop:nights';
export const REPORTS = 'shop:reports';

const text = z.string().min(1).max(200);
/** `request` is the Idempotency-Key of the request. */
export const Item = z.object({ order: text, request: text, article: text, cents: z.int().min(1).max(1_000_000) });
export type Item = z.infer<typeof Item>;
export const toEvent = (value: unknown): Item => Item.parse(value);

export const provider = new NodeTracerProvider({ spanProcessors: process.env.PRINT_SPANS ? [new BatchSpanProcessor(new ConsoleSpanExporter())] : [] });
provider.register();

export const connect = (): Client => new Client({ ...optionsFromEnv(), tracing });
