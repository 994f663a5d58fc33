package org.apache.mesos.state;

import java.util.concurrent.TimeUnit;
import quorate.mesos.StateClient;

/**
 * Stores the state of a framework that was written for the Mesos log in the masters' log. The
 * znode names the space, and {@link StateClient#fromEnvironment} finds the masters.
 */
public class LogState extends AbstractState {
  public LogState(
      String servers, long timeout, TimeUnit unit, String znode, long quorum, String path) {
    super(StateClient.fromEnvironment(znode));
  }

  public LogState(
      String servers,
      long timeout,
      TimeUnit unit,
      String znode,
      long quorum,
      String path,
      int diffsBetweenSnapshots) {
    this(servers, timeout, unit, znode, quorum, path);
  }
}
