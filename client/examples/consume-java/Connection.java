import com.google.gson.Gson;
import com.google.gson.reflect.TypeToken;
import io.grpc.ChannelCredentials;
import io.grpc.EquivalentAddressGroup;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.NameResolver;
import io.grpc.TlsChannelCredentials;
import io.grpc.stub.MetadataUtils;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

final class Connection {
  /** Returns a channel to all nodes. If one DNS name has all their addresses, "dns:///NAME:7420" needs no resolver. */
  @SuppressWarnings("deprecation") // The replacement of nameResolverFactory applies to the whole process.
  static ManagedChannel connect(List<String> addresses) throws IOException {
    try (var json = new InputStreamReader(Connection.class.getResourceAsStream("/service_config.json"), StandardCharsets.UTF_8)) {
      return Grpc.newChannelBuilder("nodes:///localhost", credentials())
          .nameResolverFactory(resolver(addresses))
          .intercept(MetadataUtils.newAttachHeadersInterceptor(login()))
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

  /** Uses TLS if MILLSTREAM_TLS_CA names a file. The certificates of all nodes must contain the authority, "localhost". */
  private static ChannelCredentials credentials() throws IOException {
    String ca = System.getenv("MILLSTREAM_TLS_CA");
    if (ca == null) {
      return InsecureChannelCredentials.create();
    }
    var tls = TlsChannelCredentials.newBuilder().trustManager(new File(ca));
    String certificate = System.getenv("MILLSTREAM_TLS_CERT");
    if (certificate != null) {
      tls.keyManager(new File(certificate), new File(required("MILLSTREAM_TLS_KEY")));
    }
    return tls.build();
  }

  private static Metadata login() {
    var headers = new Metadata();
    String user = System.getenv("MILLSTREAM_USER");
    if (user != null) {
      byte[] login = (user + ":" + required("MILLSTREAM_PASSWORD")).getBytes(StandardCharsets.UTF_8);
      headers.put(Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER), "Basic " + Base64.getEncoder().encodeToString(login));
    }
    return headers;
  }

  private static String required(String variable) {
    return Objects.requireNonNull(System.getenv(variable), variable + " is not set");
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
