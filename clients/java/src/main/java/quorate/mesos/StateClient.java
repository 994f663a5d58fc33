package quorate.mesos;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** A client of the gateway's {@code /quorate/state} route, for one space. */
public final class StateClient {
  private static final long RETRY_FOR_S = 30; // Longer than an election or a gateway's restart.
  private static final long RETRY_DELAY_MS = 200;
  private static final int CONFLICT = 409;
  private static final byte[] EMPTY = new byte[0];

  /** A value and its version. */
  public static final class Entry {
    public final long version;
    public final byte[] value;

    Entry(long version, byte[] value) {
      this.version = version;
      this.value = value;
    }
  }

  private final ExecutorService worker = Session.singleThread("mesos-state");
  private final List<Endpoint> endpoints;
  private final String space;
  private final Map<String, String> headers;
  private int current;

  /** {@code principal} is null for an anonymous client. */
  public StateClient(String masters, String space, String principal, String secret) {
    this.endpoints = Endpoint.parseAll(masters);
    this.space = space;
    this.headers =
        principal == null
            ? Collections.emptyMap()
            : Collections.singletonMap(
                "Authorization", HttpConnection.basicAuthorization(principal, secret));
  }

  /**
   * Returns a client for the space {@code mesos/ZNODE}. The masters come from the environment,
   * because frameworks also use their ZooKeeper setting for elections.
   */
  public static StateClient fromEnvironment(String znode) {
    String masters = System.getenv("QUORATE_STATE_MASTERS");
    if (masters == null) {
      throw new IllegalStateException(
          "the framework's state is stored in Quorate's log; set QUORATE_STATE_MASTERS to the"
              + " masters' HTTP addresses");
    }
    String space = ("mesos/" + znode).replaceAll("/+", "/").replaceAll("/$", "");
    String secret = System.getenv().getOrDefault("QUORATE_STATE_SECRET", "");
    return new StateClient(masters, space, System.getenv("QUORATE_STATE_PRINCIPAL"), secret);
  }

  /** Runs an operation after the earlier ones. The methods below are for use inside it. */
  public <T> Future<T> submit(Callable<T> operation) {
    return worker.submit(operation);
  }

  public Entry fetch(String key) throws IOException {
    return request("GET", "&key=" + escape(key), EMPTY);
  }

  /** Returns the key's new version, or 0 if its version is not the expected one. */
  public long store(String key, byte[] value, long version) throws IOException {
    Entry stored = request("PUT", "&key=" + escape(key) + "&version=" + version, value);
    return stored == null ? 0 : stored.version;
  }

  public boolean expunge(String key, long version) throws IOException {
    return request("DELETE", "&key=" + escape(key) + "&version=" + version, EMPTY) != null;
  }

  public List<String> names() throws IOException {
    String lines = new String(request("GET", "", EMPTY).value, StandardCharsets.UTF_8);
    return lines.isEmpty() ? Collections.emptyList() : Arrays.asList(lines.split("\n"));
  }

  /** Returns null for a conflict. A write that may have been applied is not sent again. */
  private Entry request(String method, String query, byte[] body) throws IOException {
    String target = "/quorate/state?space=" + escape(space) + query;
    long deadlineNs = System.nanoTime() + TimeUnit.SECONDS.toNanos(RETRY_FOR_S);
    while (true) {
      boolean mayRetry = true;
      Endpoint endpoint = endpoints.get(current);
      try (HttpConnection connection = new HttpConnection(endpoint)) {
        connection.open();
        mayRetry = method.equals("GET");
        HttpResponse response = connection.request(method, target, headers, body);
        if (response.status == CONFLICT) {
          return null;
        }
        if (response.status != 200) {
          mayRetry = response.status == 503 && mayRetry;
          throw new IOException(response.readError());
        }
        String version = response.header("Quorate-Version");
        return new Entry(version.isEmpty() ? 0 : Long.parseLong(version), response.readAll());
      } catch (IOException error) {
        current = (current + 1) % endpoints.size();
        if (!mayRetry || System.nanoTime() - deadlineNs > 0) {
          String text = "a request for the space " + space + " at " + endpoint + " failed: ";
          throw new IOException(text + error.getMessage(), error);
        }
        pause();
      }
    }
  }

  private static void pause() throws InterruptedIOException {
    try {
      Thread.sleep(RETRY_DELAY_MS);
    } catch (InterruptedException error) {
      throw new InterruptedIOException("the operation was cancelled");
    }
  }

  private static String escape(String text) throws IOException {
    return URLEncoder.encode(text, "UTF-8");
  }
}
