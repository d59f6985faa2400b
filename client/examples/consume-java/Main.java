import io.grpc.ManagedChannel;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import millstream.v1.DeliveryServiceOuterClass.LeasedEntry;

/** A producer that appends each line of its input as an order, and a worker that bills the orders. */
final class Main {
  /** Simulates a payment: an order that ends with "declined" always fails, and one that ends with "busy" fails once. */
  private static void bill(LeasedEntry leased) {
    String order = leased.getEntry().getFieldsList().stream()
        .filter(field -> field.getName().toStringUtf8().equals("order"))
        .map(field -> field.getValue().toStringUtf8())
        .findFirst()
        .orElseThrow(() -> new AssertionError("no order"));
    if (order.endsWith("declined") || (order.endsWith("busy") && leased.getDeliveryCount() == 1)) {
      throw new IllegalStateException("payment failed");
    }
    System.out.println(order);
  }

  /** Appends up to 32 orders at a time, and prints their ids in the order of the input. */
  private static void produceLines(ManagedChannel channel, String stream) throws IOException, InterruptedException {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    var threads = Executors.newCachedThreadPool();
    var room = new Semaphore(32);
    var printed = CompletableFuture.<Void>completedFuture(null);
    try {
      for (String line; !printed.isCompletedExceptionally() && (line = lines.readLine()) != null; ) {
        String order = line;
        room.acquire();
        printed = CompletableFuture.supplyAsync(() -> Producer.produce(channel, stream, order), threads)
            .thenAcceptBoth(printed, (id, previous) -> System.out.println(id.getMs() + "-" + id.getSeq()))
            .whenComplete((result, error) -> room.release());
      }
      printed.join();
    } finally {
      threads.shutdown();
    }
  }

  public static void main(String[] args) throws IOException, InterruptedException {
    if (args.length != 3 || !List.of("produce", "work").contains(args[0])) {
      System.err.println("usage: java Main produce|work HOST:PORT[,HOST:PORT...] STREAM");
      System.exit(2);
    }
    ManagedChannel channel = Connection.connect(List.of(args[1].split(",")));
    try {
      if (args[0].equals("work")) {
        Worker.work(channel, args[2], "billing", "java-" + UUID.randomUUID(), Main::bill);
      } else {
        produceLines(channel, args[2]);
      }
    } finally {
      channel.shutdownNow();
    }
  }
}
