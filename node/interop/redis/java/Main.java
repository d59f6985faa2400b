import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.executors.RetryableCommandExecutor;
import redis.clients.jedis.params.XAddParams;
import redis.clients.jedis.params.XAutoClaimParams;
import redis.clients.jedis.params.XReadGroupParams;
import redis.clients.jedis.providers.PooledConnectionProvider;
import redis.clients.jedis.resps.StreamEntry;

/** Jedis for python/failover.py. It sends commands again after a lost connection, and this program does so after temporary errors. */
public class Main {
  private static final String STREAM = "failover:stream";
  private static final String TEMPORARY = "(TRYAGAIN|CLUSTERDOWN|LOADING|READONLY|MASTERDOWN|UNKNOWN|UNBLOCKED) .*";

  /**
   * The socket timeout is longer than a node may take to answer: with the default of 2 s, an XADD that waits for a new leader would be
   * sent twice. Jedis's retries are off by default; the pause between them grows with the time the server has been unavailable, and
   * shrinks with the total time allowed.
   */
  private static RedisClient connect(String address, RedisProtocol protocol) {
    var config = DefaultJedisClientConfig.builder().protocol(protocol).socketTimeoutMillis(6_000).build();
    var provider = new PooledConnectionProvider(HostAndPort.from(address), config);
    var executor = new RetryableCommandExecutor(provider, 100, Duration.ofMinutes(2));
    return RedisClient.builder().clientConfig(config).connectionProvider(provider).commandExecutor(executor).build();
  }

  private static String ids(List<StreamEntry> entries) {
    return entries.stream().map(entry -> entry.getID().toString()).collect(Collectors.joining(" "));
  }

  private static String perform(RedisClient client, String[] words) {
    switch (words[0]) {
      case "append":
        return client.xadd(STREAM, XAddParams.xAddParams(), Map.of("n", words[1])).toString();
      case "read":
        var read = XReadGroupParams.xReadGroupParams().count(10).block(Integer.parseInt(words[3]));
        var found = client.xreadGroupAsMap(words[1], words[2], read, Map.of(STREAM, StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY));
        return found == null || found.isEmpty() ? "" : ids(found.get(STREAM));
      case "claim":
        var claim = XAutoClaimParams.xAutoClaimParams();
        return ids(client.xautoclaim(STREAM, words[1], words[2], 1_000, new StreamEntryID(), claim).getValue());
      default:
        client.xack(STREAM, words[1], Stream.of(words).skip(2).map(StreamEntryID::new).toArray(StreamEntryID[]::new));
        return "";
    }
  }

  public static void main(String[] arguments) throws InterruptedException {
    var client = connect(arguments[0], RedisProtocol.valueOf("RESP" + arguments[1]));
    var lines = new Scanner(System.in);
    while (lines.hasNextLine()) {
      var words = lines.nextLine().split(" ");
      while (true) {
        try {
          System.out.println(perform(client, words));
          break;
        } catch (JedisDataException error) {
          if (!error.getMessage().matches(TEMPORARY)) throw error;
          Thread.sleep(50);
        }
      }
    }
  }
}
