package quorate.mesos;

import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.TreeMap;

/** The status and headers of a response, and its body as bytes or as RecordIO records. */
final class HttpResponse {
  // The limits keep a server that does not speak the protocol from exhausting the heap.
  private static final int LINE_BYTES_MAX = 8192;
  private static final int HEADERS_MAX = 100;
  private static final int CONTENT_BYTES_MAX = 256 << 20;

  final int status;
  private final Map<String, String> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
  private final InputStream body;

  HttpResponse(InputStream input) throws IOException {
    String[] words = readLine(input).split(" ");
    if (words.length < 2 || !words[0].startsWith("HTTP/1.")) {
      throw new IOException("the server does not speak HTTP; use the address given to --http");
    }
    status = parseSize(words[1], 10);
    for (String line = readLine(input); !line.isEmpty(); line = readLine(input)) {
      String[] parts = line.split(":", 2);
      if (parts.length < 2 || headers.size() == HEADERS_MAX) {
        throw new IOException("the response has invalid headers");
      }
      headers.put(parts[0], parts[1].trim());
    }
    body = new Body(input);
  }

  /** Returns the value of a header, or "" if it is absent. */
  String header(String name) {
    return headers.getOrDefault(name, "");
  }

  byte[] readAll() throws IOException {
    ByteArrayOutputStream content = new ByteArrayOutputStream();
    byte[] buffer = new byte[8192];
    for (int count = body.read(buffer); count >= 0; count = body.read(buffer)) {
      content.write(buffer, 0, count);
      if (content.size() > CONTENT_BYTES_MAX) {
        throw new IOException("the response exceeds " + CONTENT_BYTES_MAX + " bytes");
      }
    }
    return content.toByteArray();
  }

  /** Reads the body of an error, and returns it with the status. */
  String readError() throws IOException {
    return new String(readAll(), StandardCharsets.UTF_8).trim() + " (HTTP " + status + ")";
  }

  /** Returns the next RecordIO record. The end of the stream is an EOFException. */
  byte[] readRecord() throws IOException {
    byte[] record = new byte[parseSize(readLine(body), 10)];
    new DataInputStream(body).readFully(record);
    return record;
  }

  private static String readLine(InputStream input) throws IOException {
    StringBuilder line = new StringBuilder();
    for (int next = input.read(); next != '\n'; next = input.read()) {
      if (next < 0) {
        throw new EOFException("the server closed the connection");
      }
      if (line.append((char) next).length() > LINE_BYTES_MAX) {
        throw new IOException("a line of the response exceeds " + LINE_BYTES_MAX + " bytes");
      }
    }
    return line.toString().trim();
  }

  private static int parseSize(String text, int radix) throws IOException {
    try {
      int size = Integer.parseInt(text, radix);
      if (size >= 0 && size <= CONTENT_BYTES_MAX) {
        return size;
      }
    } catch (NumberFormatException error) {
      // The exception below quotes the text.
    }
    throw new IOException("the response has the invalid size '" + text + "'");
  }

  /** A body with a Content-Length or in chunks. */
  private final class Body extends InputStream {
    private final InputStream input;
    private boolean hasMoreChunks = header("Transfer-Encoding").equalsIgnoreCase("chunked");
    private boolean isFirstChunk = true;
    private int remaining;

    Body(InputStream input) throws IOException {
      this.input = input;
      remaining = hasMoreChunks ? 0 : parseSize(headers.getOrDefault("Content-Length", "0"), 10);
    }

    @Override
    public int read() throws IOException {
      byte[] one = new byte[1];
      return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
    }

    @Override
    public int read(byte[] buffer, int offset, int length) throws IOException {
      if (remaining == 0 && hasMoreChunks) {
        startChunk();
      }
      if (remaining == 0) {
        return -1;
      }
      int count = input.read(buffer, offset, Math.min(length, remaining));
      if (count < 0) {
        throw new EOFException("the server closed the connection");
      }
      remaining -= count;
      return count;
    }

    private void startChunk() throws IOException {
      if (!isFirstChunk) {
        readLine(input);
      }
      isFirstChunk = false;
      remaining = parseSize(readLine(input).split(";", 2)[0], 16);
      hasMoreChunks = remaining > 0;
      while (!hasMoreChunks && !readLine(input).isEmpty()) {
        // Trailers are ignored.
      }
    }
  }
}
