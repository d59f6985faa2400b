// `Client.call`: any unary call, with requests and responses in the JSON form of Protocol Buffers.

import { fromJson, toJson, type DescMethodUnary, type JsonValue, type Message } from '@bufbuild/protobuf';
import { durationMs, type Duration } from '@bufbuild/protobuf/wkt';
import type { Calls } from './calls.js';
import { invalid } from './errors.js';
import { BatchService } from './gen/millstream/v1/batch_service_pb.js';
import { ConsumerGroupService } from './gen/millstream/v1/consumer_group_service_pb.js';
import { DefaultsService } from './gen/millstream/v1/defaults_service_pb.js';
import { DeliveryService } from './gen/millstream/v1/delivery_service_pb.js';
import { DiagnosticsService } from './gen/millstream/v1/diagnostics_service_pb.js';
import { QuotaService } from './gen/millstream/v1/quota_service_pb.js';
import { StreamService } from './gen/millstream/v1/stream_service_pb.js';
import { ValueService } from './gen/millstream/v1/value_service_pb.js';
import type { WriteOptions } from './types.js';

const SERVICES = [
  BatchService, ConsumerGroupService, DefaultsService, DeliveryService, DiagnosticsService, QuotaService, StreamService, ValueService,
];

export async function call(calls: Calls, name: string, request: object, options: WriteOptions): Promise<unknown> {
  const found = SERVICES.flatMap(({ methods }) => methods).find((method) => method.name === name && method.methodKind === 'unary');
  if (!found) throw invalid('method', "must be the name of a unary call of millstream.v1, such as 'ListStreams'");
  const method = found as DescMethodUnary;
  let message: Message & { wait?: Duration; request?: unknown };
  try {
    message = fromJson(method.input, request as JsonValue);
  } catch (error) {
    throw invalid('request', (error as Error).message);
  }
  if (message.request) throw invalid('request.request', 'is set by the client; pass a request key as options.key');
  const waitMs = message.wait ? durationMs(message.wait) : 0;
  const writes = 'request' in method.input.field;
  const response = await (writes ? calls.write(method, message, options, waitMs) : calls.read(method, message, options, waitMs));
  return toJson(method.output, response, { alwaysEmitImplicit: true });
}
