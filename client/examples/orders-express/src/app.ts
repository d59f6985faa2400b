// The routes: they add items to orders, and show the totals and a live feed.
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import express, { type ErrorRequestHandler, type Express } from 'express';
import { Batch, type Client, ConflictError, type Entry, jsonFields, OutcomeUnknownError, UnavailableError } from 'millstream-client';
import { EVENTS, Item, NIGHTS, toEvent, TOTALS } from './shop.js';

const ITEMS_MAX = 5;
/** Proxies must neither store nor buffer a feed, and they close one that is silent for long. */
const FEED_HEADERS = { 'Content-Type': 'text/event-stream', 'Cache-Control': 'no-cache', 'X-Accel-Buffering': 'no' };
const KEEPALIVE_MS = 15_000;

/** Adds an item, unless the order is full. A repeated request adds nothing. Returns the reason of a refusal. */
export async function addItem(client: Client, item: Item): Promise<string | undefined> {
  for (;;) {
    const history = (await Readable.from(client.history(EVENTS, item.order)).toArray()) as Entry[];
    const repeated = history.map((entry) => entry.decode(toEvent)).find(({ request }) => request === item.request);
    if (repeated) return repeated.article === item.article && repeated.cents === item.cents ? undefined : 'the key belongs to another item';
    if (history.length >= ITEMS_MAX) return 'the order is full';
    try {
      await client.append(EVENTS, jsonFields(item), { ifKeyLastId: history.at(-1)?.id ?? '0-0' });
      return;
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    }
  }
}

/** For an entry that is no item, the message has only the id, so that a browser continues after it. */
function toMessage(entry: Entry): string {
  try {
    return `id: ${entry.id}\ndata: ${JSON.stringify(entry.decode(toEvent))}\n\n`;
  } catch (error) {
    console.error(String(error));
    return `id: ${entry.id}\n\n`;
  }
}

// The text of the error contains the addresses of nodes.
const unavailable: ErrorRequestHandler = (error, _request, response, next) => {
  if (error instanceof UnavailableError || error instanceof OutcomeUnknownError) response.status(503).json({ detail: 'repeat the request' });
  else next(error);
};

export async function createApp(client: Client): Promise<Express> {
  await client.setKeyField(EVENTS, 'order');
  await client.setRecurringSchedule(NIGHTS, 'report', { job: 'report' }, { cron: '0 3 * * *', timeZone: 'Europe/Berlin' });
  const app = express().use(express.json());

  app.post('/orders/:order/items', async (request, response) => {
    const { data, error } = Item.safeParse({ ...request.body, order: request.params.order, request: request.get('Idempotency-Key') });
    if (error) return void response.status(422).json({ detail: error.issues });
    const detail = await addItem(client, data);
    response.status(detail ? 409 : 201).json(detail ? { detail } : data);
  });

  // The sum of an order in cents, as far as the worker has come.
  app.get('/orders/:order/total', async ({ params: { order } }, response) => {
    const [cents = 0] = Object.values(await client.getHash(TOTALS, { names: [order] }));
    response.json(Number(cents));
  });

  // The workers can continue, because the results of their earlier deliveries are refused.
  app.post('/totals/rebuild', async (_request, response) => {
    await client.commit(new Batch().deleteKey(TOTALS).setGroupPosition(EVENTS, 'totals', '0-0'));
    response.status(202).json(null);
  });

  // All events. A browser that connects again names the last one that it has, and continues with those that still exist.
  app.get('/feed', async (request, response) => {
    const [after, closed] = [request.get('Last-Event-ID') ?? '0-0', new AbortController()];
    if (!/^\d{1,19}-\d{1,19}$/.test(after)) return void response.status(422).json({ detail: 'Last-Event-ID is not an id' });
    response.on('close', () => closed.abort()).writeHead(200, FEED_HEADERS).flushHeaders();
    const keepalive = setInterval(() => response.write(':\n\n'), KEEPALIVE_MS);
    const entries = Readable.from(client.tail(EVENTS, { after, reportTrims: false, signal: closed.signal }));
    await pipeline(entries.map(toMessage), response).catch((error) => closed.signal.aborted || console.error(error));
    clearInterval(keepalive);
  });

  app.get('/', (_request, response) => response.sendFile(fileURLToPath(new URL('../index.html', import.meta.url)), { dotfiles: 'allow' }));
  return app.use(unavailable);
}
