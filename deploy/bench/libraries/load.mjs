// The cases for Node.js: `node load.mjs millstream|redis ADDRESSES TEXT`. cells.mjs describes the input.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Redis } from 'ioredis';
import { Batch, Client } from 'millstream-client';

const [library, addresses, file] = process.argv.slice(2);
const text = readFileSync(file, 'latin1');

/** @typedef {{ count: number, page: number, jobs: string, output: string, body: (number: number) => string }} Run */
/** @typedef {Record<string, (run: Run) => Promise<unknown>>} Cases */

/** @returns {Cases} */
function millstream() {
  const client = new Client({ endpoints: addresses });

  /** @param {Run} run @param {number} concurrency @param {(body: string) => unknown} result */
  function work({ count, jobs }, concurrency, result) {
    const stop = new AbortController();
    const handler = async (/** @type {{ fields: { body: string } }} */ { fields }) => {
      if (--count === 0) stop.abort();
      return result(fields.body);
    };
    return client.consume(jobs, 'workers', handler, { concurrency, signal: stop.signal });
  }

  return {
    async append({ count, output, body }) {
      for (let n = 0; n < count; n++) await client.append(output, { body: body(n) });
    },
    async producer({ count, output, body }) {
      const producer = client.producer(output);
      await producer.appendAll(Array(count).keys().map((n) => ({ body: body(n) })));
      await producer.close();
    },
    // `appendAll` takes no keys, and `append` does not wait for room. So this stays up to four pages ahead of the results.
    async 'producer-keys'({ count, page, output, body }) {
      const [producer, results] = [client.producer(output), /** @type {Promise<string>[]} */ ([])];
      for (let n = 0; n < count; n++) {
        if (n % page === 0) await results[n - 3 * page - 1];
        results.push(producer.append({ body: body(n) }, { idempotency: { producer: 'bench', key: String(n) } }));
      }
      await producer.close();
    },
    'worker-1': (run) => work(run, 1, () => {}),
    'worker-100': (run) => work(run, 100, () => {}),
    'worker-batch': (run) => work(run, 100, (body) => new Batch().append(run.output, { body })),
    'worker-bulk'({ count, jobs }) {
      const stop = new AbortController();
      const handler = async (/** @type {unknown[]} */ deliveries) => {
        if ((count -= deliveries.length) === 0) stop.abort();
      };
      return client.consumeBulk(jobs, 'workers', 100, handler, { signal: stop.signal });
    },
    async tail({ count, jobs }) {
      for await (const { fields } of client.tail(jobs, { after: '0-0' })) if (fields.body && --count === 0) break;
    },
  };
}

/** @returns {Cases} */
function redis() {
  const client = new Redis(`redis://${addresses}`);

  /** @param {Run} run @param {(number: number) => string[]} options */
  async function produce({ count, page, output, body }, options) {
    for (let n = 0; n < count;) {
      const pipeline = client.pipeline();
      for (const end = Math.min(count, n + page); n < end; n++) pipeline.xadd(output, ...options(n), '*', 'body', body(n));
      await pipeline.exec();
    }
  }

  /** @param {Run} run @param {number} handlers @param {boolean} hasResults */
  async function work({ count, jobs, output }, handlers, hasResults) {
    while (count > 0) {
      /** @type {[[string, [string, string[]][]]]} */
      const [[, entries]] = await client.xreadgroup('group', 'workers', 'worker', 'count', handlers, 'streams', jobs, '>');
      const ack = ['xack', jobs, 'workers', ...entries.map(([id]) => id)];
      if (hasResults) await client.multi([...entries.map(([, fields]) => ['xadd', output, '*', ...fields]), ack]).exec();
      else await client.call(...ack);
      count -= entries.length;
    }
  }

  return {
    async append({ count, output, body }) {
      for (let n = 0; n < count; n++) await client.xadd(output, '*', 'body', body(n));
    },
    producer: (run) => produce(run, () => []),
    'producer-keys': (run) => produce(run, (n) => ['IDMP', 'bench', String(n)]),
    'worker-1': (run) => work(run, 1, false),
    'worker-100': (run) => work(run, 100, false),
    'worker-batch': (run) => work(run, 100, true),
    'worker-bulk': (run) => work(run, 100, false),
    async tail({ count, page, jobs }) {
      for (let after = '0-0'; count > 0;) {
        const [[, entries]] = await client.xread('count', page, 'streams', jobs, after);
        [after] = entries.at(-1);
        count -= entries.length;
      }
    },
  };
}

const cases = library === 'redis' ? redis() : millstream();
for await (const line of createInterface(process.stdin)) {
  const [name, count, size, jobs, output] = line.split(' ');
  const bytes = Number(size);
  const body = (/** @type {number} */ n) => text.substr((n * bytes) % (text.length - bytes), bytes);
  await cases[name]({ count: Number(count), page: Math.min(1000, Math.floor(1e6 / bytes)), jobs, output, body });
  console.log('done');
}
process.exit();
