package org.apache.mesos.state;

/** An immutable value of a key, with the version at which it was read. */
public class Variable {
  final String name;
  final long version; // 0 if the key did not exist.
  private final byte[] value;

  /** For the variables of other implementations, such as InMemoryState. */
  protected Variable() {
    this("", 0, new byte[0]);
  }

  Variable(String name, long version, byte[] value) {
    this.name = name;
    this.version = version;
    this.value = value;
  }

  public byte[] value() {
    return value.clone();
  }

  public Variable mutate(byte[] value) {
    return new Variable(name, version, value.clone());
  }
}
