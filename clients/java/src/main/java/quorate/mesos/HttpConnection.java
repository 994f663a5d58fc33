package quorate.mesos;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Map;

/**
 * One HTTP/1.1 connection, which opens with its first request.
 *
 * <p>Java 8 has only HttpURLConnection, which repeats a failed POST by itself and cannot close a
 * stream while another thread reads it.
 */
final class HttpConnection implements Closeable {
  private static final int RESPONSE_TIMEOUT_MS = 60_000;

  final Endpoint endpoint;
  private final Socket socket = new Socket();
  private InputStream input;
  private OutputStream output;

  HttpConnection(Endpoint endpoint) {
    this.endpoint = endpoint;
  }

  static String basicAuthorization(String principal, String secret) {
    byte[] pair = (principal + ":" + secret).getBytes(StandardCharsets.UTF_8);
    return "Basic " + Base64.getEncoder().encodeToString(pair);
  }

  void open() throws IOException {
    if (input == null) {
      Socket connected = endpoint.connect(socket);
      setTimeout(RESPONSE_TIMEOUT_MS);
      output = new BufferedOutputStream(connected.getOutputStream());
      input = new BufferedInputStream(connected.getInputStream());
    }
  }

  /** Sets how long a read may wait. 0 means no limit. */
  void setTimeout(int milliseconds) throws IOException {
    socket.setSoTimeout(milliseconds);
  }

  /** Sends a request. The body of the previous response must have been read. */
  HttpResponse request(String method, String target, Map<String, String> headers, byte[] body)
      throws IOException {
    open();
    StringBuilder head = new StringBuilder(method + " " + target + " HTTP/1.1\r\n");
    head.append("Host: " + endpoint + "\r\nContent-Length: " + body.length + "\r\n");
    headers.forEach((name, value) -> head.append(name + ": " + value + "\r\n"));
    output.write(head.append("\r\n").toString().getBytes(StandardCharsets.ISO_8859_1));
    output.write(body);
    output.flush();
    return new HttpResponse(input);
  }

  /** Closes the connection. A thread that is blocked on it gets an IOException. */
  @Override
  public void close() {
    try {
      socket.close();
    } catch (IOException error) {
      // The socket is released in any case.
    }
  }
}
