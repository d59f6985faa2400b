// Finds out what listens at an endpoint that accepts connections but does not answer like a node.

import { connect, type Socket } from 'node:net';
import * as secure from 'node:tls';
import { hostOf } from './address.js';
import type { Certificates } from './tls.js';

/** It changes nothing. A Redis port answers it, but closes the connection at HTTP/2. Other protocols answer with their own errors. */
const PING = '*1\r\n$4\r\nPING\r\n';
const ANSWER_MS = 3000;
/** The first bytes of answers: the type of an alert, and the highest byte of the length of a SETTINGS frame. */
const TLS = '\x15';
const HTTP2 = '\0';
const ADVICE = "use the node's gRPC port, by default 7420";

/** Tells why a client cannot reach a node at this address, and what to do. Returns undefined if the port fits, or its protocol is unknown. */
export async function mismatch(address: string, tls: Certificates | undefined): Promise<string | undefined> {
  const target = { host: hostOf(address), port: Number(address.split(':').at(-1)) };
  let answer = await firstByte(connect(target));
  if (answer === HTTP2 && tls) return 'the port does not use TLS: omit the option tls and MILLSTREAM_TLS_CA';
  if (answer === TLS) {
    if (!tls) return 'the port uses TLS: set the option tls or MILLSTREAM_TLS_CA';
    answer = await firstByte(secure.connect({ ...target, secureContext: tls.current() }));
  }
  if (answer === '+' || answer === '-') return `this is a port for Redis clients: ${ADVICE}`;
  return answer === 'H' ? `this is an HTTP port, as for metrics: ${ADVICE}` : undefined;
}

function firstByte(socket: Socket): Promise<string | undefined> {
  return new Promise<string | undefined>((resolve) => {
    socket.once('data', (data: Buffer) => resolve(data.toString('latin1', 0, 1)));
    for (const end of ['error', 'close', 'timeout']) socket.on(end, () => resolve(undefined));
    socket.unref().setTimeout(ANSWER_MS).write(PING);
  }).finally(() => socket.destroy());
}
