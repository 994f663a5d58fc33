package org.apache.mesos;

import java.util.Objects;
import org.apache.mesos.Protos.Status;
import org.apache.mesos.Protos.TaskStatus;
import quorate.mesos.ExecutorSession;

/** Replaces the native executor driver with a client of the v1 HTTP API. */
public class MesosExecutorDriver implements ExecutorDriver {
  private final ExecutorSession session;

  public MesosExecutorDriver(Executor executor) {
    session = new ExecutorSession(this, Objects.requireNonNull(executor, "the executor is null"));
  }

  @Override
  public Status start() {
    return session.start();
  }

  @Override
  public Status stop() {
    return session.stop();
  }

  @Override
  public Status abort() {
    return session.abort();
  }

  @Override
  public Status join() {
    return session.join();
  }

  @Override
  public Status run() {
    Status status = start();
    return status == Status.DRIVER_RUNNING ? join() : status;
  }

  @Override
  public Status sendStatusUpdate(TaskStatus status) {
    return session.sendStatus(status);
  }

  @Override
  public Status sendFrameworkMessage(byte[] data) {
    return session.sendMessage(data);
  }
}
