package org.apache.mesos.state;

import java.util.concurrent.TimeUnit;
import quorate.mesos.StateClient;

/**
 * Stores the state of a framework that was written for ZooKeeper in the masters' log. The znode
 * names the space, and {@link StateClient#fromEnvironment} finds the masters.
 */
public class ZooKeeperState extends AbstractState {
  public ZooKeeperState(String servers, long timeout, TimeUnit unit, String znode) {
    super(StateClient.fromEnvironment(znode));
  }

  public ZooKeeperState(
      String servers, long timeout, TimeUnit unit, String znode, String scheme, byte[] secret) {
    this(servers, timeout, unit, znode);
  }
}
