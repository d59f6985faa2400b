import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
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
  private static final int HANDLERS = 10;
  private static final long TIME_LIMIT_MS = 300_000;

  private final CompletableFuture<Status> end = new CompletableFuture<>();
  private final Consumer<LeasedEntry> handler;
  private StreamObserver<ConsumeRequest> requests;

  private Worker(Consumer<LeasedEntry> handler) {
    this.handler = handler;
  }

  /** Calls the handler for each delivery of a group. Throws a StatusRuntimeException that no retry can cure. */
  static void work(ManagedChannel channel, String stream, String group, String name, Consumer<LeasedEntry> handler)
      throws InterruptedException {
    var start = ConsumeStart.newBuilder().setStream(stream).setGroup(group).setConsumer(name)
        .setMaxEntries(HANDLERS).setMaxProcessingMs(TIME_LIMIT_MS).build();
    while (true) {
      Status status = new Worker(handler).call(channel, start).join();
      switch (status.getCode()) {
        case INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED, UNIMPLEMENTED -> throw status.asRuntimeException();
        default -> System.err.println(status.getCode() + ": " + status.getDescription());
      }
      // Otherwise, the channel waits up to two minutes before it connects again.
      channel.resetConnectBackoff();
      Thread.sleep(200);
    }
  }

  // Synchronized with send, because `requests` is not thread-safe.
  private synchronized CompletableFuture<Status> call(ManagedChannel channel, ConsumeStart start) {
    requests = DeliveryServiceGrpc.newStub(channel).consume(this);
    requests.onNext(ConsumeRequest.newBuilder().setStart(start).build());
    return end;
  }

  private synchronized void send(ConsumeRequest.Builder request) {
    requests.onNext(request.build());
  }

  @Override
  public void onNext(ConsumeResponse response) {
    if (response.hasHeartbeat()) {
      send(ConsumeRequest.newBuilder().setHeartbeat(true));
    }
    for (LeasedEntry leased : response.getEntries().getEntriesList()) {
      var done = new CompletableFuture<Void>();
      var thread = new Thread(() -> {
        try {
          handler.accept(leased);
          done.complete(null);
        } catch (Throwable failure) { // An Error, too: the entry would otherwise wait for the time limit.
          done.completeExceptionally(failure);
        }
      });
      done.orTimeout(TIME_LIMIT_MS, TimeUnit.MILLISECONDS).whenComplete((nothing, failure) -> {
        settle(leased, failure);
        thread.interrupt(); // Ends a handler that has exceeded its time limit.
      });
      thread.start();
    }
  }

  private void settle(LeasedEntry leased, Throwable failure) {
    var result = Settlement.newBuilder().setId(leased.getEntry().getId()).setToken(leased.getToken());
    if (failure == null) {
      result.setAction(SettleAction.SETTLE_ACTION_ACK);
    } else {
      result.setAction(SettleAction.SETTLE_ACTION_FAIL).setReason(failure.toString());
    }
    send(ConsumeRequest.newBuilder().setSettle(Settlements.newBuilder().addSettlements(result)));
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
