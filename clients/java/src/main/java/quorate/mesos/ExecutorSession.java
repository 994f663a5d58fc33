package quorate.mesos;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.UUID;
import org.apache.mesos.Executor;
import org.apache.mesos.ExecutorDriver;
import org.apache.mesos.Protos.ExecutorID;
import org.apache.mesos.Protos.ExecutorInfo;
import org.apache.mesos.Protos.FrameworkID;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.SlaveInfo;
import org.apache.mesos.Protos.Status;
import org.apache.mesos.Protos.TaskID;
import org.apache.mesos.Protos.TaskInfo;
import org.apache.mesos.Protos.TaskState;
import org.apache.mesos.Protos.TaskStatus;
import quorate.mesos.Subscription.Refusal;

/** Keeps an executor subscribed to its agent, and turns events into its callbacks. */
public final class ExecutorSession extends Session {
  // The values of Event.type.
  private static final int SUBSCRIBED = 1;
  private static final int LAUNCH = 2;
  private static final int KILL = 3;
  private static final int ACKNOWLEDGED = 4;
  private static final int MESSAGE = 5;
  private static final int ERROR = 6;
  private static final int SHUTDOWN = 7;
  private static final int LAUNCH_GROUP = 8;
  // The values of Call.type. A call's arguments are in the field with this number plus 3.
  private static final int CALL_SUBSCRIBE = 1;
  private static final int CALL_UPDATE = 2;
  private static final int CALL_MESSAGE = 3;
  private static final int STATUS_UUID = 11;
  // The endpoint runs in the executor's container, so a longer outage is permanent.
  private static final int FAILED_ATTEMPTS_MAX = 10;

  private final ExecutorDriver driver;
  private final Executor executor;
  // A new subscription repeats these tasks and updates.
  private final Map<String, TaskInfo> unacknowledgedTasks = new LinkedHashMap<>();
  private final Map<ByteBuffer, Encoder> unacknowledgedUpdates = new LinkedHashMap<>();
  private boolean isSubscribing; // The SUBSCRIBE call is built, and SUBSCRIBED has not arrived.
  private final Map<ByteBuffer, Encoder> updatesDuringSubscribe = new LinkedHashMap<>();
  private boolean wasRegistered;
  private int failedAttempts;

  public ExecutorSession(ExecutorDriver driver, Executor executor) {
    this.driver = driver;
    this.executor = executor;
  }

  public Status stop() {
    return stopAfter(() -> {});
  }

  public synchronized Status sendStatus(TaskStatus status) {
    if (!isRunning()) {
      return status();
    }
    if (status.getState() == TaskState.TASK_STAGING) {
      callBack(() -> fail("an executor must not send the state TASK_STAGING"));
      return status();
    }
    TaskStatus complete =
        TaskStatus.newBuilder(status)
            .setExecutorId(executorId())
            .setSource(TaskStatus.Source.SOURCE_EXECUTOR)
            .setTimestamp(System.currentTimeMillis() / 1000.0)
            .build();
    UUID random = UUID.randomUUID();
    byte[] uuid =
        ByteBuffer.allocate(16)
            .putLong(random.getMostSignificantBits())
            .putLong(random.getLeastSignificantBits())
            .array();
    Encoder withUuid = Encoder.extending(complete.toByteArray()).bytes(STATUS_UUID, uuid);
    Encoder update = new Encoder().message(1, withUuid);
    unacknowledgedUpdates.put(ByteBuffer.wrap(uuid), update);
    if (isSubscribing) {
      updatesDuringSubscribe.put(ByteBuffer.wrap(uuid), update);
    }
    return send(CALL_UPDATE, update);
  }

  public Status sendMessage(byte[] data) {
    return send(CALL_MESSAGE, new Encoder().bytes(2, data));
  }

  private Status send(int type, Encoder arguments) {
    Subscription current = confirmed;
    if (isRunning() && current != null) {
      sender.execute(() -> transmit(current, encode(type, arguments)));
    }
    return status();
  }

  private void transmit(Subscription target, byte[] call) {
    try {
      target.call(call);
    } catch (IOException error) {
      LOG.warning("A call to the agent failed: " + error.getMessage());
      if (!(error instanceof Refusal) || ((Refusal) error).isTransient()) {
        target.close();
      }
    }
  }

  private static byte[] encode(int type, Encoder arguments) {
    FrameworkID framework = FrameworkID.newBuilder().setValue(require("MESOS_FRAMEWORK_ID")).build();
    Encoder call = new Encoder().bytes(1, executorId().toByteArray());
    call.bytes(2, framework.toByteArray()).number(3, type);
    return call.message(type + 3, arguments).toBytes();
  }

  private static ExecutorID executorId() {
    return ExecutorID.newBuilder().setValue(require("MESOS_EXECUTOR_ID")).build();
  }

  private static String require(String variable) {
    String value = System.getenv(variable);
    if (value == null) {
      throw new IllegalArgumentException(
          variable + " is not set; an executor must be started by an agent, from an ExecutorInfo");
    }
    return value;
  }

  @Override
  Subscription nextSubscription() {
    Endpoint agent = Endpoint.parse(require("MESOS_AGENT_ENDPOINT"), false);
    String token = System.getenv("MESOS_EXECUTOR_AUTHENTICATION_TOKEN");
    return new Subscription(agent, "/api/v1/executor", token == null ? null : "Bearer " + token);
  }

  @Override
  synchronized byte[] subscribeCall() {
    isSubscribing = true;
    updatesDuringSubscribe.clear();
    Encoder subscribe = new Encoder();
    subscribe.repeated(1, unacknowledgedTasks.values(), task -> task.toByteArray());
    subscribe.repeated(2, unacknowledgedUpdates.values(), Encoder::toBytes);
    return encode(CALL_SUBSCRIBE, subscribe);
  }

  @Override
  void handle(Subscription source, Fields event) throws IOException {
    switch (event.integer(1)) {
      case SUBSCRIBED:
        subscribed(source, event.message(2));
        break;
      case LAUNCH:
        launch(event.message(4).bytes(1));
        break;
      case LAUNCH_GROUP:
        for (byte[] task : event.message(8).message(1).repeated(1)) {
          launch(task);
        }
        break;
      case KILL:
        executor.killTask(driver, TaskID.parseFrom(event.message(5).bytes(1)));
        break;
      case ACKNOWLEDGED:
        acknowledged(event.message(3));
        break;
      case MESSAGE:
        executor.frameworkMessage(driver, event.message(6).bytes(1));
        break;
      case ERROR:
        fail(event.message(7).string(1));
        break;
      case SHUTDOWN:
        shutDown();
        break;
      default: // Heartbeats have no callback.
    }
  }

  private void subscribed(Subscription source, Fields event) throws IOException {
    SlaveInfo agent = SlaveInfo.parseFrom(event.bytes(3));
    source.setTimeout(0);
    failedAttempts = 0;
    synchronized (this) {
      confirmed = source;
      isSubscribing = false;
      updatesDuringSubscribe.values().forEach(update -> send(CALL_UPDATE, update));
      updatesDuringSubscribe.clear();
    }
    if (wasRegistered) {
      executor.reregistered(driver, agent);
    } else {
      wasRegistered = true;
      FrameworkInfo framework = FrameworkInfo.parseFrom(event.bytes(2));
      executor.registered(driver, ExecutorInfo.parseFrom(event.bytes(1)), framework, agent);
    }
  }

  private void launch(byte[] encoded) throws IOException {
    TaskInfo task = TaskInfo.parseFrom(encoded);
    synchronized (this) {
      unacknowledgedTasks.put(task.getTaskId().getValue(), task);
    }
    executor.launchTask(driver, task);
  }

  private synchronized void acknowledged(Fields event) throws IOException {
    unacknowledgedTasks.remove(event.message(1).string(1));
    unacknowledgedUpdates.remove(ByteBuffer.wrap(event.bytes(2)));
  }

  private void shutDown() {
    executor.shutdown(driver);
    abort(); // As with libmesos, `run` then returns DRIVER_ABORTED.
  }

  @Override
  void interrupted(boolean wasConfirmed, IOException cause) {
    if (cause instanceof Refusal && !((Refusal) cause).isTransient()) {
      fail("the agent refused the subscription: " + cause.getMessage());
    } else if (wasConfirmed) {
      executor.disconnected(driver);
    } else if (!(cause instanceof Refusal) && ++failedAttempts == FAILED_ATTEMPTS_MAX) {
      LOG.severe("The executor shuts down because it cannot reach its agent: " + cause);
      shutDown();
    }
  }

  @Override
  void reportError(String message) {
    executor.error(driver, message);
  }
}
