package quorate.mesos;

import java.io.Closeable;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;

/** One event stream of the scheduler or executor API, and the connection for its calls. */
final class Subscription implements Closeable {
  private static final String PROTOBUF = "application/x-protobuf";
  private static final String STREAM_ID = "Mesos-Stream-Id";

  /** The server received a request and refused it, so the request had no effect. */
  static final class Refusal extends IOException {
    private static final long serialVersionUID = 1;
    final int status;

    Refusal(HttpResponse response) throws IOException {
      super(response.readError());
      status = response.status;
    }

    boolean isTransient() {
      return (status >= 500 && status != 501) || status == 408 || status == 429;
    }
  }

  final Endpoint endpoint;
  private final String path;
  private final Map<String, String> headers = new HashMap<>();
  private final HttpConnection stream;
  private volatile HttpConnection calls;
  private HttpResponse events;

  /** {@code authorization} is the value of that header, or null. */
  Subscription(Endpoint endpoint, String path, String authorization) {
    this.endpoint = endpoint;
    this.path = path;
    stream = new HttpConnection(endpoint);
    calls = new HttpConnection(endpoint);
    headers.put("Content-Type", PROTOBUF);
    headers.put("Accept", PROTOBUF);
    if (authorization != null) {
      headers.put("Authorization", authorization);
    }
  }

  void open(byte[] subscribe) throws IOException {
    events = stream.request("POST", path, headers, subscribe);
    if (events.status != 200) {
      throw new Refusal(events);
    }
    if (!events.header(STREAM_ID).isEmpty()) {
      headers.put(STREAM_ID, events.header(STREAM_ID));
    }
  }

  /** Sets the longest silence on the stream. 0 means no limit. */
  void setTimeout(int milliseconds) {
    try {
      stream.setTimeout(milliseconds);
    } catch (IOException error) {
      close(); // The next read reports the failure.
    }
  }

  Fields nextEvent() throws IOException {
    return new Fields(events.readRecord());
  }

  /** Sends a call and waits for its response. Only one thread may use this method. */
  void call(byte[] call) throws IOException {
    HttpResponse response = calls.request("POST", path, headers, call);
    Refusal refusal = response.status / 100 == 2 ? null : new Refusal(response);
    response.readAll();
    if (response.header("Connection").equalsIgnoreCase("close")) {
      calls.close();
      calls = new HttpConnection(endpoint);
    }
    if (refusal != null) {
      throw refusal;
    }
  }

  @Override
  public void close() {
    stream.close();
    calls.close();
  }
}
