// Appends and reads an entry with Node's usual gRPC packages: with TLS and a user if the variables name them.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';

import grpc from '@grpc/grpc-js';
import loader from '@grpc/proto-loader';

const [, , endpoint, proto] = process.argv;
const { MILLSTREAM_TLS_CA: ca, MILLSTREAM_USER: user, MILLSTREAM_PASSWORD: password } = process.env;

const definition = loader.loadSync('millstream/v1/stream_service.proto', { includeDirs: [proto], longs: String });
const { StreamService } = grpc.loadPackageDefinition(definition).millstream.v1;

// A client for a user; with another password, all its calls are refused.
function connect(secret) {
  if (!ca) return new StreamService(endpoint, grpc.credentials.createInsecure());
  const metadata = new grpc.Metadata();
  metadata.set('authorization', `Basic ${Buffer.from(`${user}:${secret}`).toString('base64')}`);
  const login = grpc.credentials.createFromMetadataGenerator((_, done) => done(null, metadata));
  const tls = grpc.credentials.createSsl(readFileSync(ca));
  return new StreamService(endpoint, grpc.credentials.combineChannelCredentials(tls, login));
}

const call = (client, method, request) => promisify(client[method]).call(client, request);

const client = connect(password);
const stream = 'interop-node';
const value = Buffer.from('ζ');
await call(client, 'Append', { stream, fields: [{ name: Buffer.from('letter'), value }] });
const { entries } = await call(client, 'Range', { stream });
assert.deepEqual(entries.at(-1).fields[0].value, value);
if (ca) {
  const refused = await call(connect('wrong'), 'Range', { stream }).catch((error) => error);
  assert.equal(refused.code, grpc.status.UNAUTHENTICATED);
}
console.log('interop passed with @grpc/grpc-js');
process.exit(0);
