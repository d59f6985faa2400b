import static com.google.protobuf.ByteString.copyFromUtf8;

import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import millstream.v1.Common.EntryId;
import millstream.v1.Common.Field;
import millstream.v1.Common.RequestIdentity;
import millstream.v1.StreamServiceGrpc;
import millstream.v1.StreamServiceOuterClass.AppendRequest;

final class Producer {
  /** Appends an order and returns its id. A repetition within 5 minutes returns the same id and appends nothing. */
  static EntryId produce(ManagedChannel channel, String stream, String order) {
    var request = AppendRequest.newBuilder()
        .setStream(stream)
        .addFields(Field.newBuilder().setName(copyFromUtf8("order")).setValue(copyFromUtf8(order)))
        .setRequest(RequestIdentity.newBuilder().setKey(stream + "/" + order));
    // Debian lacks grpc-services, so the channel makes no health checks, and all attempts of a call can go to a node that is
    // cut off. With that library, one call is enough. Three calls end before the key expires.
    for (int call = 1; ; call++) {
      try {
        return StreamServiceGrpc.newBlockingStub(channel).append(request.build()).getId();
      } catch (StatusRuntimeException error) {
        // Otherwise, the channel waits up to two minutes before it connects again.
        channel.resetConnectBackoff();
        if (call == 3 || error.getStatus().getCode() != Status.Code.UNAVAILABLE) {
          throw error;
        }
      }
    }
  }
}
