package quorate.mesos;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** The HTTP address of a gateway or of an executor's agent. */
final class Endpoint {
  private static final int DEFAULT_PORT = 5050;
  private static final int CONNECT_TIMEOUT_MS = 10_000;

  final String host;
  final int port;
  private final boolean usesTls;

  private Endpoint(String host, int port, boolean usesTls) {
    this.host = host;
    this.port = port;
    this.usesTls = usesTls;
  }

  /**
   * Parses comma-separated addresses, or {@code file://PATH} for a file that holds them.
   *
   * @throws IllegalArgumentException if an address is invalid
   */
  static List<Endpoint> parseAll(String addresses) {
    String text = addresses.trim();
    if (text.startsWith("file://")) {
      try {
        text = new String(Files.readAllBytes(Paths.get(text.substring(7))), StandardCharsets.UTF_8);
      } catch (IOException error) {
        throw new IllegalArgumentException("cannot read the masters' addresses: " + error);
      }
    }
    if (text.trim().startsWith("zk://")) {
      throw new IllegalArgumentException(
          "Quorate does not use ZooKeeper; replace the zk:// URL with the masters' HTTP addresses,"
              + " as HOST:PORT,HOST:PORT");
    }
    String setting = System.getenv("LIBPROCESS_SSL_ENABLED");
    boolean usesTls = "1".equals(setting) || "true".equalsIgnoreCase(setting);
    List<Endpoint> endpoints = new ArrayList<>();
    for (String address : text.trim().split("\\s*[,\\s]\\s*")) {
      Endpoint endpoint = parse(address, usesTls);
      usesTls = endpoint.usesTls; // A scheme also applies to the addresses after it.
      endpoints.add(endpoint);
    }
    if (endpoints.isEmpty()) {
      throw new IllegalArgumentException("the list of masters is empty; expected HOST:PORT");
    }
    return endpoints;
  }

  /** Parses {@code [SCHEME://][master@]HOST[:PORT]}. */
  static Endpoint parse(String address, boolean usesTls) {
    String url = address.contains("://") ? address : (usesTls ? "https://" : "http://") + address;
    try {
      URI uri = new URI(url);
      boolean isHttps = "https".equalsIgnoreCase(uri.getScheme());
      boolean isHttp = isHttps || "http".equalsIgnoreCase(uri.getScheme());
      if (isHttp && uri.getHost() != null && uri.getPort() <= 65535) {
        return new Endpoint(uri.getHost(), uri.getPort() < 0 ? DEFAULT_PORT : uri.getPort(), isHttps);
      }
    } catch (URISyntaxException error) {
      // The exception below names the expected form.
    }
    throw new IllegalArgumentException(
        "'" + address + "' is not a valid address; expected HOST:PORT or https://HOST:PORT");
  }

  /** Connects the socket, and returns it or the TLS socket on top of it. */
  Socket connect(Socket socket) throws IOException {
    socket.connect(new InetSocketAddress(host, port), CONNECT_TIMEOUT_MS);
    socket.setTcpNoDelay(true);
    if (!usesTls) {
      return socket;
    }
    socket.setSoTimeout(CONNECT_TIMEOUT_MS);
    SSLSocket secure =
        (SSLSocket) tlsContext().getSocketFactory().createSocket(socket, host, port, true);
    SSLParameters parameters = secure.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    secure.setSSLParameters(parameters);
    secure.startHandshake();
    return secure;
  }

  /** Trusts the authorities in the file that libmesos would read, or else those of the JVM. */
  private static SSLContext tlsContext() throws IOException {
    String path = System.getenv("LIBPROCESS_SSL_CA_FILE");
    try {
      if (path == null || path.isEmpty()) {
        return SSLContext.getDefault();
      }
      KeyStore authorities = KeyStore.getInstance(KeyStore.getDefaultType());
      authorities.load(null, null);
      try (InputStream file = Files.newInputStream(Paths.get(path))) {
        for (Certificate each : CertificateFactory.getInstance("X.509").generateCertificates(file)) {
          authorities.setCertificateEntry("authority-" + authorities.size(), each);
        }
      }
      TrustManagerFactory trust =
          TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      trust.init(authorities);
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(null, trust.getTrustManagers(), null);
      return context;
    } catch (GeneralSecurityException error) {
      throw new IOException("cannot load the TLS authorities: " + error.getMessage(), error);
    }
  }

  @Override
  public String toString() {
    return host + ":" + port;
  }
}
