package quorate.mesos;

import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.util.function.Function;

/**
 * Writes the fields of a protobuf message.
 *
 * <p>The driver must not link against the protobuf library, because some Mesos jars relocate it.
 * The v0 and v1 messages of Mesos have the same field numbers, so the driver encodes only the
 * envelope of a call, and embeds the framework's messages as bytes.
 */
final class Encoder {
  private final ByteArrayOutputStream output = new ByteArrayOutputStream();

  /** Starts with the fields of an encoded message. Later fields override them. */
  static Encoder extending(byte[] message) {
    Encoder encoder = new Encoder();
    encoder.output.write(message, 0, message.length);
    return encoder;
  }

  Encoder number(int field, long value) {
    varint(field << 3);
    varint(value);
    return this;
  }

  /** Writes a field of bytes or an encoded message, unless the value is null. */
  Encoder bytes(int field, byte[] value) {
    if (value != null) {
      varint(field << 3 | 2);
      varint(value.length);
      output.write(value, 0, value.length);
    }
    return this;
  }

  Encoder message(int field, Encoder message) {
    return bytes(field, message.toBytes());
  }

  Encoder strings(int field, Iterable<String> values) {
    return repeated(field, values, value -> value.getBytes(StandardCharsets.UTF_8));
  }

  <T> Encoder repeated(int field, Iterable<T> values, Function<T, byte[]> encode) {
    for (T value : values) {
      bytes(field, encode.apply(value));
    }
    return this;
  }

  byte[] toBytes() {
    return output.toByteArray();
  }

  private void varint(long value) {
    for (; (value & ~0x7fL) != 0; value >>>= 7) {
      output.write((int) (value & 0x7f) | 0x80);
    }
    output.write((int) value);
  }
}
