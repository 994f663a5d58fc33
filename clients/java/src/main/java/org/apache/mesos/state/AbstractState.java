package org.apache.mesos.state;

import java.util.Iterator;
import java.util.concurrent.Future;
import quorate.mesos.StateClient;

/** Implements State with a space of the masters' replicated log. Operations run in order. */
public abstract class AbstractState implements State {
  private final StateClient client;

  AbstractState(StateClient client) {
    this.client = client;
  }

  /** A key that does not exist has an empty value. */
  @Override
  public Future<Variable> fetch(String name) {
    return client.submit(
        () -> {
          StateClient.Entry entry = client.fetch(name);
          return new Variable(name, entry.version, entry.value);
        });
  }

  /** The result is null if the key has a newer version than the variable. */
  @Override
  public Future<Variable> store(Variable variable) {
    return client.submit(
        () -> {
          byte[] value = variable.value();
          long version = client.store(variable.name, value, variable.version);
          if (version == 0 && variable.version != 0) {
            // Mesos accepts any version for a key that has been expunged.
            version = client.store(variable.name, value, 0);
          }
          return version == 0 ? null : new Variable(variable.name, version, value);
        });
  }

  /** The result is false if the key does not exist or has a newer version than the variable. */
  @Override
  public Future<Boolean> expunge(Variable variable) {
    return client.submit(
        () -> variable.version != 0 && client.expunge(variable.name, variable.version));
  }

  @Override
  public Future<Iterator<String>> names() {
    return client.submit(() -> client.names().iterator());
  }
}
