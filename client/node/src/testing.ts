// 'millstream-client/testing': a real node for tests.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from './client.js';
import { UnavailableError } from './errors.js';

const START_MS = 60_000;

export interface TestNode {
  /** For `new Client({ endpoints })`, or for the variable MILLSTREAM_ENDPOINTS. */
  readonly endpoints: string;
  /** Ends the node, and deletes its data. That also happens when this process exits. */
  readonly stop: () => Promise<void>;
}

/**
 * Starts a new cluster of one node on loopback. The program is `millstream-node` in the PATH, or the file in MILLSTREAM_NODE.
 * Fails with UnavailableError if it does not start.
 */
export async function startNode(): Promise<TestNode> {
  const program = process.env.MILLSTREAM_NODE || 'millstream-node';
  const [endpoints, peer] = await freeAddresses();
  const folder = mkdtempSync(join(tmpdir(), 'millstream-'));
  // The settings of a real node, such as its archive, must not apply.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MILLSTREAM_')));
  const flags = [`--data-dir=${folder}/data`, `--listen=${endpoints}`, `--peer-listen=${peer}`, '--resp-listen=none'];
  const child = spawn(program, flags, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  let [log, hasEnded] = ['', false];
  child.stderr.on('data', (data) => (log = (log + String(data)).slice(-2000)));
  child.on('error', ({ message }) => (log = `${message}; install it, or set MILLSTREAM_NODE to its file`));
  const ended = new Promise((resolve) => child.on('close', () => resolve((hasEnded = true))));
  const cleanUp = (): void => {
    child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once('exit', cleanUp);
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
    process.off('exit', cleanUp);
    cleanUp();
  };
  for (const deadline = performance.now() + START_MS; !(await isReady(endpoints)); await sleep(20)) {
    if (hasEnded || deadline < performance.now()) {
      await stop();
      throw new UnavailableError(`${program} has not started: ${log}`);
    }
  }
  return { endpoints, stop };
}

async function freeAddresses(): Promise<[string, string]> {
  const servers = [createServer().listen(0, '127.0.0.1'), createServer().listen(0, '127.0.0.1')];
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses as [string, string];
}

async function isReady(endpoints: string): Promise<boolean> {
  const client = new Client({ endpoints, timeoutMs: 1000 });
  try {
    await client.deleteStream('none');
    return true;
  } catch {
    return false;
  } finally {
    await client.close();
  }
}
