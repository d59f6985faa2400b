import com.google.gson.Gson;
import com.google.gson.reflect.TypeToken;
import io.grpc.EquivalentAddressGroup;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.NameResolver;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

final class Connection {
  /** Returns a channel to all nodes. If one DNS name has all their addresses, "dns:///NAME:7420" needs no resolver. */
  @SuppressWarnings("deprecation") // The replacement of nameResolverFactory applies to the whole process.
  static ManagedChannel connect(List<String> addresses) throws IOException {
    try (var json = new InputStreamReader(Connection.class.getResourceAsStream("/service_config.json"), StandardCharsets.UTF_8)) {
      return ManagedChannelBuilder.forTarget("nodes:///localhost")
          .nameResolverFactory(resolver(addresses))
          .usePlaintext()
          .defaultServiceConfig(new Gson().fromJson(json, new TypeToken<Map<String, Object>>() {}))
          .enableRetry()
          // By default, a request of more than 1 MiB is not retried.
          .perRpcBufferLimit(16 << 20)
          .maxInboundMessageSize(64 << 20)
          // Pings detect a frozen node. grpc-java allows no interval below 10 seconds.
          .keepAliveTime(10, TimeUnit.SECONDS)
          .keepAliveTimeout(2, TimeUnit.SECONDS)
          .build();
    }
  }

  private static NameResolver.Factory resolver(List<String> addresses) {
    var nodes = addresses.stream()
        .map(address -> URI.create("//" + address))
        .map(uri -> new EquivalentAddressGroup(new InetSocketAddress(uri.getHost(), uri.getPort())))
        .toList();
    return new NameResolver.Factory() {
      @Override
      public String getDefaultScheme() {
        return "nodes";
      }

      @Override
      public NameResolver newNameResolver(URI target, NameResolver.Args args) {
        return new NameResolver() {
          @Override
          public String getServiceAuthority() {
            return "localhost";
          }

          @Override
          public void start(Listener2 listener) {
            listener.onResult(ResolutionResult.newBuilder().setAddresses(nodes).build());
          }

          @Override
          public void shutdown() {}
        };
      }
    };
  }
}
