// The arguments, the input and the output of a program for python/failover.py.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export const STREAM = 'failover:stream';
// The codes of the replies after which a command can be repeated.
export const TEMPORARY = /^(TRYAGAIN|CLUSTERDOWN|LOADING|READONLY|MASTERDOWN|UNKNOWN|UNBLOCKED)/;

const [host, port] = process.argv[2].split(':');
export const address = { host, port: Number(port) };
export const protocol = Number(process.argv[3]);

// The CA, the user and the password, if run.sh names them.
const { MILLSTREAM_TLS_CA: ca, MILLSTREAM_USER: username, MILLSTREAM_PASSWORD: password } = process.env;
export const tls = ca && { ca: readFileSync(ca) };
export const user = ca ? { username, password } : {};

// Answers each line with the ids that its function in `calls` returns. The program repeats a call after the errors that `canRetry` accepts.
export async function serve(calls, canRetry) {
  for await (const line of createInterface(process.stdin)) {
    const [name, ...words] = line.split(' ');
    for (;;) {
      try {
        const ids = await calls[name](...words);
        console.log(ids.join(' '));
        break;
      } catch (error) {
        if (!canRetry(error)) throw error;
        await sleep(50);
      }
    }
  }
}

// The calls for a client that converts neither commands nor replies. `send(name, ...words)` returns the reply to a command.
export function plainCalls(send) {
  const ids = (entries) => entries.map(([id]) => id);
  return {
    append: async (number) => [await send('xadd', STREAM, '*', 'n', number)],
    async read(group, consumer, blockMs) {
      const reply = await send('xreadgroup', 'GROUP', group, consumer, 'COUNT', 10, 'BLOCK', blockMs, 'STREAMS', STREAM, '>');
      return reply ? ids(reply[0][1]) : [];
    },
    claim: async (group, consumer) => ids((await send('xautoclaim', STREAM, group, consumer, 1000, '0-0'))[1]),
    ack: (group, ...entries) => send('xack', STREAM, group, ...entries).then(() => []),
  };
}
