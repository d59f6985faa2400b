// Socket.IO: one server broadcasts 30 messages to a client of another. The client is away for half of them and recovers its session.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAdapter } from '@socket.io/redis-streams-adapter';
import { createClient } from 'redis';
import { Server } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { host, port, range, step, TOTAL, unique, until } from './workload.mjs';

const name = unique('io');

async function startServer() {
  const redis = await createClient({ url: `redis://${host}:${port}` }).connect();
  const adapter = createAdapter(redis, { streamName: name, channelPrefix: name, sessionKeyPrefix: `${name}:session:` });
  return { redis, server: new Server(http.createServer(), { adapter, connectionStateRecovery: {} }) };
}

const { server: sender, redis } = await startServer();
const { server: receiver } = await startServer();

// A Unix socket, so that the program needs no port of its own.
const folder = mkdtempSync(join(tmpdir(), 'socketio-'));
process.on('exit', () => rmSync(folder, { recursive: true }));
const path = join(folder, 'web');
await once(receiver.httpServer.listen(path), 'listening');
const agent = Object.assign(new http.Agent(), { createConnection: () => net.connect(path) });

/** @type {number[]} */
const received = [];
let probed = false;
const client = connect('http://localhost', { agent, transports: ['websocket'], reconnection: false });
client.on('probe', () => (probed = true));
client.on('number', (/** @type {number} */ number) => {
  step();
  received.push(number);
});
await until('connection', () => client.connected);
// The adapter does not report when it has begun to read.
await until('a first broadcast', () => {
  sender.emit('probe');
  return probed;
});
// A request and its reply, which go through channels.
assert.equal((await sender.fetchSockets()).length, 1);

for (const number of range(TOTAL / 2)) {
  sender.emit('number', number);
  await until(`message ${number}`, () => received.length > number);
}
client.io.engine.close();
await until('the stored session', async () => (await redis.keys(`${name}:session:*`)).length === 1);
const length = await redis.xLen(name);
for (const number of range(TOTAL).slice(TOTAL / 2)) sender.emit('number', number);
await until('the stored messages', async () => (await redis.xLen(name)) >= length + TOTAL / 2);
// The receiver must read these messages before the client returns, which would otherwise get them twice.
await sleep(1000);
client.connect();
await until('the recovered messages', () => client.connected && received.length >= TOTAL);

assert(client.recovered);
assert.deepEqual(received, range(TOTAL));
assert.equal((await sender.fetchSockets()).length, 1);
console.log(`ok: ${received.length} received, ${TOTAL / 2} by recovery`);
process.exit(0);
