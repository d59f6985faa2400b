// Appends and reads an entry with the usual gRPC packages, TLS and the user admin, whose password is the input.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';

import grpc from '@grpc/grpc-js';
import loader from '@grpc/proto-loader';

const [, , endpoint, proto, ca] = process.argv;
const definition = loader.loadSync('millstream/v1/stream_service.proto', { includeDirs: [proto], longs: String });
const { StreamService } = grpc.loadPackageDefinition(definition).millstream.v1;

async function call(password, method, request) {
  const metadata = new grpc.Metadata();
  metadata.set('authorization', `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`);
  const login = grpc.credentials.createFromMetadataGenerator((_, done) => done(null, metadata));
  const tls = grpc.credentials.createSsl(readFileSync(ca));
  const client = new StreamService(endpoint, grpc.credentials.combineChannelCredentials(tls, login));
  try {
    return await promisify(client[method]).call(client, request);
  } finally {
    client.close();
  }
}

const password = await text(process.stdin);
const stream = 'node';
const value = Buffer.from('ζ');
await call(password, 'Append', { stream, fields: [{ name: Buffer.from('letter'), value }] });
const { entries } = await call(password, 'Range', { stream });
assert.deepEqual(entries.at(-1).fields[0].value, value);
await assert.rejects(call('wrong', 'Range', { stream }), { code: grpc.status.UNAUTHENTICATED });
