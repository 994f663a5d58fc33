package org.apache.mesos.state;

import quorate.mesos.StateClient;

/** The State in a named space of the masters' replicated log. */
public class QuorateState extends AbstractState {
  /** {@code masters} holds the HTTP addresses of the masters, separated by commas. */
  public QuorateState(String masters, String space) {
    this(masters, space, null, null);
  }

  public QuorateState(String masters, String space, String principal, String secret) {
    super(new StateClient(masters, space, principal, secret));
  }
}
