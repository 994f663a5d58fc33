package quorate.mesos;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The top-level fields of an encoded protobuf message. {@link Encoder} gives the reason. */
final class Fields {
  private final Map<Integer, Long> numbers = new HashMap<>();
  private final Map<Integer, List<byte[]>> contents = new HashMap<>();

  Fields(byte[] message) throws IOException {
    ByteBuffer input = ByteBuffer.wrap(message).order(ByteOrder.LITTLE_ENDIAN);
    try {
      while (input.hasRemaining()) {
        readField(input);
      }
    } catch (BufferUnderflowException error) {
      throw new IOException("a protobuf message is truncated");
    }
  }

  /** Decodes a message that this process has encoded. */
  static Fields ofValid(byte[] message) {
    try {
      return new Fields(message);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  boolean has(int field) {
    return numbers.containsKey(field) || contents.containsKey(field);
  }

  int integer(int field) {
    return numbers.getOrDefault(field, 0L).intValue();
  }

  double real(int field) {
    return Double.longBitsToDouble(numbers.getOrDefault(field, 0L));
  }

  List<byte[]> repeated(int field) {
    return contents.getOrDefault(field, Collections.emptyList());
  }

  /** Returns the content of a field, which is empty if the field is absent. */
  byte[] bytes(int field) {
    List<byte[]> values = repeated(field);
    return values.isEmpty() ? new byte[0] : values.get(values.size() - 1);
  }

  String string(int field) {
    return new String(bytes(field), StandardCharsets.UTF_8);
  }

  Fields message(int field) throws IOException {
    return new Fields(bytes(field));
  }

  private void readField(ByteBuffer input) throws IOException {
    int tag = (int) readVarint(input);
    int field = tag >>> 3;
    switch (tag & 7) {
      case 0:
        numbers.put(field, readVarint(input));
        break;
      case 1:
        numbers.put(field, input.getLong());
        break;
      case 2:
        long length = readVarint(input);
        if (length < 0 || length > input.remaining()) {
          throw new BufferUnderflowException();
        }
        byte[] content = new byte[(int) length];
        input.get(content);
        contents.computeIfAbsent(field, key -> new ArrayList<>()).add(content);
        break;
      case 5:
        numbers.put(field, (long) input.getInt());
        break;
      default:
        throw new IOException("a protobuf field has the unknown wire type " + (tag & 7));
    }
  }

  private static long readVarint(ByteBuffer input) throws IOException {
    long value = 0;
    for (int shift = 0; shift < 64; shift += 7) {
      byte next = input.get();
      value |= (long) (next & 0x7f) << shift;
      if (next >= 0) {
        return value;
      }
    }
    throw new IOException("a protobuf number is longer than 64 bits");
  }
}
