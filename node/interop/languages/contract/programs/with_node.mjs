// The Node.js library in the suite for the contract of workers; see ../trial.py.
import { existsSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import { Batch, Client, optionsFromEnv, shutdownSignal } from 'millstream-client';

async function handle({ fields, deliveryCount, signal }) {
  const [name, ...steps] = fields.job.split(' ');
  // At once, because the handler may block or crash.
  writeSync(1, `start ${name} ${deliveryCount} ${fields.body?.length ?? 0}\n`);
  let result;
  for (const [step, value] of steps.map((text) => text.split('='))) {
    if (step === 'sleep') {
      await sleep(1000 * value);
    } else if (step === 'wait') {
      // It ignores its signal, as a handler that hangs does, but then no longer keeps the process alive.
      while (!existsSync(value)) await sleep(200, undefined, { ref: !signal.aborted });
    } else if (step === 'watch') {
      while (!signal.aborted) await sleep(50);
      writeSync(1, `told ${name}\n`);
    } else if (step === 'need') {
      if (!existsSync(value)) throw new Error('the dependency is down');
    } else if (step === 'block') {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000 * value);
    } else if (step === 'crash') {
      process.kill(process.pid, 'SIGKILL');
    } else if (step === 'store') {
      result = new Batch().append(value, { job: name });
    } else {
      throw new Error(`unknown step ${step}`);
    }
  }
  writeSync(1, `done ${name}\n`);
  return result;
}

const connect = (timeout = 10) => new Client({ ...optionsFromEnv(), timeoutMs: 1000 * timeout });

const roles = {
  async work(stream, concurrency, prefetch, limit, grace) {
    const maxEntries = process.env.DEFAULT_WINDOW ? undefined : concurrency + prefetch;
    const options = { concurrency, maxEntries, graceMs: 1000 * grace, signal: shutdownSignal() };
    await new Client().consume(stream, 'billing', handle, limit ? { ...options, handlerTimeoutMs: 1000 * limit } : options);
  },
  async send(stream, count, size, timeout) {
    const fields = { job: 'sent', body: 'x'.repeat(size) };
    if (count === 1) {
      await connect(timeout).append(stream, fields);
    } else {
      const producer = connect(timeout).producer(stream);
      await producer.appendAll(Array(count).fill(fields));
      await producer.close();
    }
  },
  async read(stream, timeout) {
    for await (const { fields } of connect(timeout).range(stream)) console.log(String(fields.body.length));
  },
  async policy(stream) {
    await connect().setPolicy(stream, 'billing', { maxDeliveries: 5, deadLetterStream: `${stream}:dead` });
  },
};

const [, , role, stream, ...numbers] = process.argv;
try {
  await roles[role](stream, ...numbers.map(Number));
} catch (error) {
  console.error(`${error.name} ${error.reason ?? ''}: ${error.message}`);
  process.exitCode = 1;
}
