// node-redis 3 for python/failover.py. It knows only RESP2.
import { promisify } from 'node:util';
import redis from 'redis-3';
import { address, plainCalls, serve, TEMPORARY } from './support.mjs';

// If the connection ends, the commands without a reply fail with these codes.
const LOST = ['UNCERTAIN_STATE', 'NR_CLOSED', 'CONNECTION_BROKEN'];

const client = redis.createClient({ ...address, retry_strategy: ({ attempt }) => Math.min(attempt * 50, 500) });
client.on('error', () => {});
const send = promisify(client.send_command).bind(client);

await serve(plainCalls((name, ...words) => send(name, words)), ({ code }) => LOST.includes(code) || TEMPORARY.test(code));
