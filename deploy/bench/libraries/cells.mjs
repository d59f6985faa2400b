// Measures the cells of libraries.sh, and prints the table: `node cells.mjs LANGUAGES CASES SIZES SECONDS CLUSTER...`. A cluster has four
// arguments: the folder with the programs of its build, its endpoints, the leader's address for Redis clients, and its processes.
//
// A program gets the addresses and a file with text, of which its payloads are parts. For each line `CASE COUNT BYTES JOBS OUTPUT` on its
// standard input, it processes COUNT entries, and prints a line when the nodes have confirmed all. It appends to the stream OUTPUT, and
// reads the stream JOBS, as a worker in the group `workers`. The Redis clients send and read up to 1,000 entries or 1 MB at a time.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { costCell, hostAndPort, meter, payload, pipelined } from '../meters.mjs';

/** The limits of one run, and so the size of the streams with jobs. */
const RUN_ENTRIES_MAX = 100_000;
const RUN_BYTES_MAX = 50e6;
const RUN_MS_MAX = 60_000;
/** The entries for one call of a handler in the case `worker-bulk`. */
const BULK_ENTRIES = 100;
/** The time to warm up, relative to the measured time. V8 optimises code only after some thousand calls. */
const WARM_UP = { usual: 0.3, newCodeInV8: 2 };

const [languages, cases, sizes] = process.argv.slice(2, 5).map((list) => list.split(','));
const [seconds, ...rest] = process.argv.slice(5);
const clusters = Array.from({ length: rest.length / 4 }, (_, index) => {
  const [folder, endpoints, address, pids] = rest.slice(4 * index);
  return { folder, endpoints, address, pids: pids.split(','), redis: new Redis(hostAndPort(address)) };
});
const textFile = `${clusters[0].folder}/text`;
const entriesMax = (/** @type {number} */ bytes) => Math.min(RUN_ENTRIES_MAX, Math.floor(RUN_BYTES_MAX / bytes));
let outputs = 0;

/** A program, which keeps running for all its cells, so that it stays warm. */
class Program {
  /** @param {(typeof clusters)[0]} cluster @param {string} name */
  constructor(cluster, name) {
    this.cluster = cluster;
    const addresses = name.endsWith('-redis') ? cluster.address : cluster.endpoints;
    this.child = spawn(`${cluster.folder}/${name}`, [addresses, textFile], { stdio: ['pipe', 'pipe', 'inherit'] });
    process.on('exit', () => this.child.kill('SIGKILL'));
    // `run` reports a program that has ended.
    this.child.stdin.on('error', () => {});
    this.lines = createInterface(this.child.stdout)[Symbol.asyncIterator]();
  }

  /** Processes `count` entries, checks the result, and returns the costs. @param {string} name @param {number} count @param {number} bytes */
  async run(name, count, bytes) {
    const { redis, pids } = this.cluster;
    const [jobs, output, isWorker] = [`jobs-${bytes}`, `output-${++outputs}`, name.startsWith('worker')];
    if (isWorker) {
      await redis.xgroup('destroy', jobs, 'workers');
      await redis.xgroup('create', jobs, 'workers', `1-${entriesMax(bytes) - count}`);
      await redis.xgroup('queue', jobs, 'workers');
    }
    const limit = setTimeout(() => this.child.kill('SIGKILL'), RUN_MS_MAX);
    const [client, servers, started] = [meter([String(this.child.pid)]), meter(pids), performance.now()];
    this.child.stdin.write(`${name} ${count} ${bytes} ${jobs} ${output}\n`);
    const { done } = await this.lines.next();
    clearTimeout(limit);
    assert(!done, `the program has ended, or was killed after ${RUN_MS_MAX} ms`);
    const costs = { count, ms: performance.now() - started, client: client().micros, servers: servers().micros };
    assert.equal(await redis.xlen(output), /^(append|producer|worker-batch)/.test(name) ? count : 0, 'appended entries');
    if (isWorker) {
      assert.equal((await redis.xpending(jobs, 'workers'))[0], 0, 'pending entries');
      assert.equal(await redis.xreadgroup('group', 'workers', 'check', 'count', 1, 'streams', jobs, '>'), null, 'unread entries');
    }
    return costs;
  }

  /**
   * Repeats runs for about `ms`, and returns their sum. The rate of each run determines the count of the next.
   * @param {string} name @param {number} bytes @param {number} ms @param {{ count: number, ms: number }} [last]
   */
  async repeat(name, bytes, ms, last) {
    const sum = { count: 0, ms: 0, client: 0, servers: 0 };
    // The last call of a run would otherwise wait 50 ms for entries that never come.
    const step = name === 'worker-bulk' ? Math.min(BULK_ENTRIES, entriesMax(bytes)) : 1;
    while (sum.ms < 0.8 * ms) {
      const fitting = last ? Math.ceil((last.count * (ms - sum.ms)) / last.ms) : 10;
      const steps = Math.min(Math.ceil(fitting / step), Math.floor(entriesMax(bytes) / step));
      const run = await this.run(name, steps * step, bytes);
      for (const key of /** @type {const} */ (['count', 'ms', 'client', 'servers'])) sum[key] += run[key];
      last = run;
    }
    return { sum, last };
  }

  /** @param {string} name @param {number} bytes @param {number} warmUp */
  async measure(name, bytes, warmUp) {
    const [{ redis, pids }, ms, first] = [this.cluster, 1000 * Number(seconds), outputs + 1];
    // The first run includes the start of the program and its connections.
    await this.run(name, 1, bytes);
    const { last } = await this.repeat(name, bytes, warmUp * ms);
    const { sum } = await this.repeat(name, bytes, ms, last);
    await pipelined(redis, outputs + 1 - first, (index) => ['del', `output-${first + index}`]);
    await awaitIdle(pids);
    return { rate: (1000 * sum.count) / sum.ms, client: sum.client / sum.count, servers: sum.servers / sum.count };
  }
}

/** Waits up to 2 s for the work that the nodes have deferred, which would count against the next cell. @param {string[]} pids */
async function awaitIdle(pids) {
  for (let waited = 0; waited < 2000; waited += 50) {
    const used = meter(pids);
    await sleep(50);
    if (used().micros <= 10_000) return;
  }
}

process.setMaxListeners(0).on('SIGTERM', () => process.exit(1));
writeFileSync(textFile, payload(0, 4 << 20));
for (const { redis, pids } of cases.some((name) => /^(worker|tail)/.test(name)) ? clusters : []) {
  for (const bytes of new Set(sizes.map(Number))) {
    await pipelined(redis, entriesMax(bytes), (n) => ['xadd', `jobs-${bytes}`, `1-${n + 1}`, 'body', payload(n, bytes)]);
  }
  await awaitIdle(pids);
}

const others = [...clusters.slice(1).map(() => 'other build'), 'Redis client'];
console.log("Entries per second (µs of CPU per entry: client, all servers), and the ratio of this build's rate to the others:\n");
console.log(`| library | case | bytes | this build | ${others.map((other) => `${other} | ratio`).join(' | ')} |`);
console.log(`|---|---|--:|--:|${'--:|--:|'.repeat(others.length)}`);
for (const language of languages) {
  /** @type {{ cluster: (typeof clusters)[0], file: string, program?: Program }[]} */
  const columns = [...clusters.map((cluster) => ({ cluster, file: language })), { cluster: clusters[0], file: `${language}-redis` }];
  for (const name of cases) {
    for (const bytes of sizes) {
      const warmUp = language === 'node' && bytes === sizes[0] ? WARM_UP.newCodeInV8 : WARM_UP.usual;
      const cells = [];
      let ours;
      for (const [index, column] of columns.entries()) {
        // The rows of Python have redis-py.
        let text = column.file === 'asyncio-redis' ? '–' : 'skipped';
        let rate;
        if (existsSync(`${column.cluster.folder}/${column.file}-lacks-${name}`)) {
          text = '–';
        } else if (existsSync(`${column.cluster.folder}/${column.file}`)) {
          try {
            const costs = await (column.program ??= new Program(column.cluster, column.file)).measure(name, Number(bytes), warmUp);
            [text, rate] = [costCell(costs), costs.rate];
          } catch (error) {
            console.error(`${column.file}, ${name}, ${bytes} bytes: ${error}`);
            column.program?.child.kill('SIGKILL');
            [text, column.program, process.exitCode] = ['**failed**', undefined, 1];
          }
        }
        if (index === 0) ours = rate;
        cells.push(text, ...(index === 0 ? [] : [ours && rate ? (ours / rate).toFixed(2) : '']));
      }
      console.log(`| ${language} | ${name} | ${Number(bytes).toLocaleString('en')} | ${cells.join(' | ')} |`);
    }
  }
  for (const { program } of columns) program?.child.kill('SIGKILL');
}
process.exit();
