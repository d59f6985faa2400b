// The current node-redis for python/failover.py. By default, it reconnects and keeps the commands that it has not sent yet. A command
// without a reply fails, and this program repeats it.
import { createClient, ErrorReply } from 'redis';
import { address, protocol, serve, STREAM, TEMPORARY, tls, user } from './support.mjs';

const client = createClient({ socket: { ...address, ...(tls && { tls: true, ...tls }) }, ...user, RESP: protocol });
// Without a listener, a lost connection would end the process.
client.on('error', () => {});
await client.connect();

const ids = (messages) => messages.map(({ id }) => id);
const calls = {
  append: async (n) => [await client.xAdd(STREAM, '*', { n })],
  async read(group, consumer, blockMs) {
    const reply = await client.xReadGroup(group, consumer, { key: STREAM, id: '>' }, { COUNT: 10, BLOCK: Number(blockMs) });
    return reply ? ids(reply[0].messages) : [];
  },
  claim: async (group, consumer) => ids((await client.xAutoClaim(STREAM, group, consumer, 1000, '0-0')).messages),
  ack: (group, ...entries) => client.xAck(STREAM, group, entries).then(() => []),
};

await serve(calls, (error) => !(error instanceof ErrorReply) || TEMPORARY.test(error.message));
