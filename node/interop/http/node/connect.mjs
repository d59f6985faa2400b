// Calls the node at a URL with a generated Connect client, in each of its encodings and versions of HTTP.
import assert from 'node:assert/strict';
import { fromBinary } from '@bufbuild/protobuf';
import { Code, createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-node';
import { StreamService } from './gen/millstream/v1/stream_service_pb.js';
import { ErrorInfoSchema } from './gen/status_pb.js';

const [, , baseUrl] = process.argv;
for (const httpVersion of ['1.1', '2']) {
  for (const useBinaryFormat of [false, true]) {
    const client = createClient(StreamService, createConnectTransport({ baseUrl, httpVersion, useBinaryFormat }));
    const stream = `HTTP/${httpVersion} with ${useBinaryFormat ? 'protobuf' : 'JSON'}`;
    const field = { name: new TextEncoder().encode('photo'), value: Uint8Array.of(255, 0) };
    const { id } = await client.append({ stream, fields: [field] });
    const { entries } = await client.range({ stream });
    assert.deepEqual(
      entries.map((entry) => [entry.id, entry.fields.map(({ name, value }) => [[...name], [...value]])]),
      [[id, [[[...field.name], [255, 0]]]]],
    );

    await assert.rejects(client.getStream({ stream: 'absent' }), (error) => {
      assert.equal(error.code, Code.NotFound);
      const info = fromBinary(ErrorInfoSchema, error.details.find(({ type }) => type === 'google.rpc.ErrorInfo').value);
      assert.deepEqual([info.reason, info.metadata], ['STREAM_NOT_FOUND', { stream: 'absent' }]);
      return true;
    });

    const waiting = { streams: [{ stream, position: { case: 'after', value: id } }], wait: { seconds: 3600n } };
    await assert.rejects(client.read(waiting, { timeoutMs: 200 }), { code: Code.DeadlineExceeded });
    console.log(stream);
  }
}
