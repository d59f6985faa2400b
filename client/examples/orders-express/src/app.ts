// The HTTP API: appends orders to the stream and shows its content.
import express, { type Express, type NextFunction, type Request, type Response } from 'express';
import {
  AlreadyExistsError, InvalidArgumentError, OutcomeUnknownError, UnavailableError, type Client, type Entry,
} from 'millstream-client';
import { config } from './config.js';
import { BadRequest, parseOrder } from './orders.js';

const { stream, group, dead, maxLength, alertLag, alertPendingMs } = config;

export function createApp(client: Client): Express {
  const app = express();
  app.use(express.json({ limit: '100kb' }));

  app.post('/orders', async (request, response) => {
    const order = parseOrder(request.body);
    const key = `order:${order.orderId}`;
    const { id, duplicate } = await client.appendOnce(stream, { data: JSON.stringify(order) }, { key, maxLength });
    response.status(201).json({ orderId: order.orderId, messageId: id, duplicate });
  });

  app.get('/orders/history', async (request, response) => {
    // The library checks the ids.
    const { start, end, order } = request.query as Record<string, string | undefined>;
    const entries = await all(client.range(stream, { start, end, reverse: order === 'desc', count: countOf(request) }));
    response.json({ count: entries.length, orders: entries.map(view) });
  });

  app.get('/orders/pending', async (request, response) => {
    const orders = await all(client.pending(stream, group, { count: countOf(request) }));
    response.json({ count: orders.length, orders });
  });

  app.get('/orders/dead', async (request, response) => {
    const entries = await all(client.range(dead, { count: countOf(request) }));
    response.json({ count: entries.length, orders: entries.map(view) });
  });

  app.get('/stream/info', async (_, response) => {
    const [groups, consumers] = await Promise.all([all(client.groups(stream)), all(client.consumers(stream, group))]);
    response.json({ stream: await client.info(stream), groups, consumers });
  });

  app.get('/alerts', async (_, response) => {
    response.json({ alerts: await all(alerts(client)) });
  });

  app.get('/health', async (_, response) => {
    response.json(await client.getPolicy(stream, group));
  });

  app.use((error: Error, _: Request, response: Response, next: NextFunction) => {
    if (response.headersSent) return next(error);
    response.status(statusOf(error)).json({ error: error.message });
  });
  return app;
}

async function* alerts(client: Client): AsyncGenerator<object> {
  for await (const { name, lag = 0 } of client.groups(stream)) {
    if (name === group && lag > alertLag) yield { alert: 'lag', entries: lag, limit: alertLag };
  }
  for await (const { id } of client.pending(stream, group, { count: 1 })) {
    // An id begins with the time of its append.
    const ms = Date.now() - parseInt(id);
    if (ms > alertPendingMs) yield { alert: 'oldest-pending', entry: id, ms, limit: alertPendingMs };
  }
}

function statusOf(error: Error & { status?: number }): number {
  if (error instanceof InvalidArgumentError) return 400;
  if (error instanceof AlreadyExistsError) return 409;
  if (error instanceof UnavailableError || error instanceof OutcomeUnknownError) return 503;
  return error.status ?? 500;
}

function countOf({ query }: Request): number {
  const count = Number(query.count ?? 10);
  if (!Number.isInteger(count) || count < 1 || count > 1000) throw new BadRequest('count must be a number from 1 to 1000');
  return count;
}

/** Entries of other programs may not be JSON. They are shown unchanged. */
function view({ id, fields }: Entry): object {
  try {
    return { ...fields, id, data: JSON.parse(fields.data ?? '') as unknown };
  } catch {
    return { ...fields, id };
  }
}

/** Node.js 20 lacks Array.fromAsync. */
async function all<T>(iterable: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of iterable) items.push(item);
  return items;
}
