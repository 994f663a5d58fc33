package quorate.mesos;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;
import org.apache.mesos.Protos.Credential;
import org.apache.mesos.Protos.ExecutorID;
import org.apache.mesos.Protos.Filters;
import org.apache.mesos.Protos.FrameworkID;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.MasterInfo;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.OfferID;
import org.apache.mesos.Protos.SlaveID;
import org.apache.mesos.Protos.Status;
import org.apache.mesos.Protos.TaskInfo;
import org.apache.mesos.Protos.TaskState;
import org.apache.mesos.Protos.TaskStatus;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;
import quorate.mesos.SchedulerCalls.Call;
import quorate.mesos.SchedulerCalls.Type;
import quorate.mesos.Subscription.Refusal;

/** Keeps a scheduler subscribed to one of the gateways, and turns events into its callbacks. */
public final class SchedulerSession extends Session {
  // The values of Event.type.
  private static final int SUBSCRIBED = 1;
  private static final int OFFERS = 2;
  private static final int RESCIND = 3;
  private static final int UPDATE = 4;
  private static final int MESSAGE = 5;
  private static final int FAILURE = 6;
  private static final int ERROR = 7;
  private static final int FRAMEWORK_ROLES = 12; // The field of FrameworkInfo.
  private static final int MISSED_HEARTBEATS_MAX = 3;

  private final SchedulerDriver driver;
  private final Scheduler scheduler;
  private final String masters;
  private final String authorization;
  private final boolean acknowledgesImplicitly;
  private final Set<String> suppressedRoles;
  private volatile FrameworkInfo framework;
  private byte[] offerConstraints;
  private volatile Endpoint endpoint;
  private int attempts;
  private boolean wasRegistered;
  private String lastWarning = "";

  public SchedulerSession(
      SchedulerDriver driver,
      Scheduler scheduler,
      FrameworkInfo framework,
      Collection<String> suppressedRoles,
      String masters,
      boolean acknowledgesImplicitly,
      Credential credential) {
    this.driver = driver;
    this.scheduler = scheduler;
    this.framework = withDefaults(framework);
    this.suppressedRoles = new LinkedHashSet<>(suppressedRoles);
    this.masters = masters;
    this.acknowledgesImplicitly = acknowledgesImplicitly;
    this.authorization =
        credential == null
            ? null
            : HttpConnection.basicAuthorization(credential.getPrincipal(), credential.getSecret());
  }

  /** Fills in the user and the host name of this process, as libmesos does. */
  private static FrameworkInfo withDefaults(FrameworkInfo framework) {
    FrameworkInfo.Builder builder = FrameworkInfo.newBuilder(framework);
    if (framework.getUser().isEmpty()) {
      builder.setUser(System.getProperty("user.name"));
    }
    if (framework.getId().getValue().isEmpty()) {
      builder.clearId();
    }
    try {
      if (framework.getHostname().isEmpty()) {
        builder.setHostname(InetAddress.getLocalHost().getHostName());
      }
    } catch (UnknownHostException error) {
      // The host name is optional.
    }
    return builder.build();
  }

  public Status stop(boolean failover) {
    Subscription current = confirmed;
    Call teardown = SchedulerCalls.teardown();
    return stopAfter(
        () -> {
          if (!failover && current != null) {
            transmit(current, teardown, reason -> {});
          }
        });
  }

  /** Queues a call. As with libmesos, it is dropped while the driver is disconnected. */
  public Status send(Call call) {
    return send(call, reason -> {});
  }

  public Status accept(
      Collection<OfferID> offers, Collection<Offer.Operation> operations, Filters filters) {
    List<TaskInfo> tasks = new ArrayList<>();
    for (Offer.Operation operation : operations) {
      tasks.addAll(operation.getLaunch().getTaskInfosList());
    }
    Call accept = SchedulerCalls.accept(offers, operations, filters);
    return send(accept, reason -> tasks.forEach(task -> reportLost(task, reason)));
  }

  public Status acknowledge(TaskStatus status) {
    if (acknowledgesImplicitly) {
      throw new IllegalStateException(
          "this driver acknowledges updates itself; pass implicitAcknowledgements=false to its"
              + " constructor to acknowledge them explicitly");
    }
    return needsAcknowledgement(status) ? send(SchedulerCalls.acknowledge(status)) : status();
  }

  /** Suppresses or revives these roles, or all roles if there are none. */
  public synchronized Status setSuppressed(Collection<String> roles, boolean isSuppressed) {
    Collection<String> affected = roles.isEmpty() ? rolesOfFramework() : roles;
    if (isSuppressed) {
      suppressedRoles.addAll(affected);
    } else {
      suppressedRoles.removeAll(affected);
    }
    return send(SchedulerCalls.forRoles(isSuppressed ? Type.SUPPRESS : Type.REVIVE, roles));
  }

  public synchronized Status update(
      FrameworkInfo updated, Collection<String> suppressed, byte[] constraints) {
    FrameworkInfo.Builder builder = FrameworkInfo.newBuilder(withDefaults(updated));
    framework = (framework.hasId() ? builder.setId(framework.getId()) : builder).build();
    suppressedRoles.clear();
    suppressedRoles.addAll(suppressed);
    offerConstraints = constraints;
    return send(SchedulerCalls.describe(Type.UPDATE_FRAMEWORK, framework, suppressed, constraints));
  }

  /** Reads the encoded field, because Mesos jars before 1.2 have no accessor for it. */
  private Collection<String> rolesOfFramework() {
    List<String> roles = new ArrayList<>();
    for (byte[] role : Fields.ofValid(framework.toByteArray()).repeated(FRAMEWORK_ROLES)) {
      roles.add(new String(role, StandardCharsets.UTF_8));
    }
    return roles.isEmpty() ? Collections.singleton(framework.getRole()) : roles;
  }

  /** {@code onDropped} gets the reason if the call certainly had no effect. */
  private Status send(Call call, Consumer<String> onDropped) {
    Subscription current = confirmed;
    if (isRunning()) {
      sender.execute(() -> transmit(current, call, onDropped));
    }
    return status();
  }

  private void transmit(Subscription target, Call call, Consumer<String> onDropped) {
    if (target == null || target != confirmed) {
      onDropped.accept("the driver is disconnected from the master");
      return;
    }
    try {
      target.call(call.encode(framework));
    } catch (Refusal refusal) {
      LOG.warning("The master refused the call " + call.type + ": " + refusal.getMessage());
      if (refusal.isTransient()) {
        target.close(); // The master sends offers and updates again after a new subscription.
      }
      onDropped.accept(refusal.getMessage());
    } catch (IOException error) {
      LOG.warning("The call " + call.type + " failed: " + error);
      target.close(); // The outcome is unknown, and schedulers reconcile after they reregister.
    }
  }

  private void reportLost(TaskInfo task, String reason) {
    TaskStatus lost =
        TaskStatus.newBuilder()
            .setTaskId(task.getTaskId())
            .setSlaveId(task.getSlaveId())
            .setState(TaskState.TASK_LOST)
            .setSource(TaskStatus.Source.SOURCE_MASTER)
            .setReason(TaskStatus.Reason.REASON_MASTER_DISCONNECTED)
            .setMessage(reason)
            .setTimestamp(System.currentTimeMillis() / 1000.0)
            .build();
    callBack(() -> scheduler.statusUpdate(driver, lost));
  }

  private static boolean needsAcknowledgement(TaskStatus status) {
    return status.hasUuid() && status.hasSlaveId();
  }

  @Override
  Subscription nextSubscription() {
    List<Endpoint> endpoints = Endpoint.parseAll(masters);
    endpoint = endpoints.get(Math.floorMod(attempts++, endpoints.size()));
    return new Subscription(endpoint, "/api/v1/scheduler", authorization);
  }

  @Override
  synchronized byte[] subscribeCall() {
    return SchedulerCalls.describe(Type.SUBSCRIBE, framework, suppressedRoles, offerConstraints)
        .encode(framework);
  }

  @Override
  void handle(Subscription source, Fields event) throws IOException {
    switch (event.integer(1)) {
      case SUBSCRIBED:
        subscribed(source, event.message(2));
        break;
      case OFFERS:
        List<Offer> offers = new ArrayList<>();
        for (byte[] offer : event.message(3).repeated(1)) {
          offers.add(Offer.parseFrom(offer));
        }
        scheduler.resourceOffers(driver, offers);
        break;
      case RESCIND:
        scheduler.offerRescinded(driver, OfferID.parseFrom(event.message(4).bytes(1)));
        break;
      case UPDATE:
        updated(TaskStatus.parseFrom(event.message(5).bytes(1)));
        break;
      case MESSAGE:
        Fields message = event.message(6);
        ExecutorID executor = ExecutorID.parseFrom(message.bytes(2));
        SlaveID agent = SlaveID.parseFrom(message.bytes(1));
        scheduler.frameworkMessage(driver, executor, agent, message.bytes(3));
        break;
      case FAILURE:
        failed(event.message(7));
        break;
      case ERROR:
        fail(event.message(8).string(1));
        break;
      default: // Heartbeats and inverse offers have no callback.
    }
  }

  private void subscribed(Subscription source, Fields event) throws IOException {
    FrameworkID id = FrameworkID.parseFrom(event.bytes(1));
    MasterInfo master = MasterInfo.parseFrom(event.bytes(3));
    synchronized (this) {
      framework = FrameworkInfo.newBuilder(framework).setId(id).build();
    }
    source.setTimeout((int) (event.real(2) * 1000 * MISSED_HEARTBEATS_MAX));
    confirmed = source;
    lastWarning = "";
    if (wasRegistered) {
      scheduler.reregistered(driver, master);
    } else {
      wasRegistered = true;
      scheduler.registered(driver, id, master);
    }
  }

  private void updated(TaskStatus status) {
    scheduler.statusUpdate(driver, status);
    if (acknowledgesImplicitly && needsAcknowledgement(status)) {
      send(SchedulerCalls.acknowledge(status));
    }
  }

  private void failed(Fields failure) throws IOException {
    SlaveID agent = SlaveID.parseFrom(failure.bytes(1));
    if (failure.has(2)) {
      ExecutorID executor = ExecutorID.parseFrom(failure.bytes(2));
      scheduler.executorLost(driver, executor, agent, failure.integer(3));
    } else {
      scheduler.slaveLost(driver, agent);
    }
  }

  @Override
  void interrupted(boolean wasConfirmed, IOException cause) {
    if (cause instanceof Refusal && !((Refusal) cause).isTransient()) {
      fail("the master at " + endpoint + " refused the subscription: " + cause.getMessage());
      return;
    }
    String warning = "The driver has no connection to " + endpoint + " and will retry: " + cause;
    if (!warning.equals(lastWarning)) {
      LOG.warning(warning);
    }
    lastWarning = warning;
    if (wasConfirmed) {
      scheduler.disconnected(driver);
    }
  }

  @Override
  void reportError(String message) {
    scheduler.error(driver, message);
  }
}
