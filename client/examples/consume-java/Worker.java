import io.grpc.Channel;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import millstream.v1.DeliveryServiceGrpc;
import millstream.v1.DeliveryServiceOuterClass.ConsumeRequest;
import millstream.v1.DeliveryServiceOuterClass.ConsumeResponse;
import millstream.v1.DeliveryServiceOuterClass.ConsumeStart;
import millstream.v1.DeliveryServiceOuterClass.LeasedEntry;
import millstream.v1.DeliveryServiceOuterClass.SettleAction;
import millstream.v1.DeliveryServiceOuterClass.Settlement;
import millstream.v1.DeliveryServiceOuterClass.Settlements;

/** An instance serves one call of Consume. */
final class Worker implements StreamObserver<ConsumeResponse> {
  private final CompletableFuture<Status> end = new CompletableFuture<>();
  private final Consumer<LeasedEntry> handler;
  private StreamObserver<ConsumeRequest> requests;

  private Worker(Consumer<LeasedEntry> handler) {
    this.handler = handler;
  }

  /** Calls the handler for each delivery of a group. Throws a StatusRuntimeException that no retry can cure. */
  static void work(Channel channel, String stream, String group, String name, Consumer<LeasedEntry> handler)
      throws InterruptedException {
    var start = ConsumeStart.newBuilder().setStream(stream).setGroup(group).setConsumer(name)
        .setMaxEntries(10).setMaxProcessingMs(300_000).build();
    while (true) {
      Status status = new Worker(handler).call(channel, start).join();
      switch (status.getCode()) {
        case INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED, UNIMPLEMENTED -> throw status.asRuntimeException();
        default -> System.err.println(status.getCode() + ": " + status.getDescription());
      }
      Thread.sleep(200);
    }
  }

  // Synchronized with onNext, because `requests` is not thread-safe.
  private synchronized CompletableFuture<Status> call(Channel channel, ConsumeStart start) {
    requests = DeliveryServiceGrpc.newStub(channel).consume(this);
    requests.onNext(ConsumeRequest.newBuilder().setStart(start).build());
    return end;
  }

  @Override
  public synchronized void onNext(ConsumeResponse response) {
    for (LeasedEntry leased : response.getEntries().getEntriesList()) {
      var result = Settlement.newBuilder().setId(leased.getEntry().getId()).setToken(leased.getToken());
      try {
        handler.accept(leased);
        result.setAction(SettleAction.SETTLE_ACTION_ACK);
      } catch (RuntimeException failure) {
        result.setAction(SettleAction.SETTLE_ACTION_FAIL).setReason(failure.toString());
      }
      requests.onNext(ConsumeRequest.newBuilder().setSettle(Settlements.newBuilder().addSettlements(result)).build());
    }
  }

  @Override
  public void onError(Throwable error) {
    end.complete(Status.fromThrowable(error));
  }

  @Override
  public void onCompleted() {
    end.complete(Status.OK);
  }
}
