package quorate.mesos;

import java.util.Collection;
import org.apache.mesos.Protos.ExecutorID;
import org.apache.mesos.Protos.Filters;
import org.apache.mesos.Protos.FrameworkID;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.OfferID;
import org.apache.mesos.Protos.Request;
import org.apache.mesos.Protos.SlaveID;
import org.apache.mesos.Protos.TaskID;
import org.apache.mesos.Protos.TaskStatus;

/**
 * Encodes the calls of the v1 scheduler API.
 *
 * <p>The lambdas cannot be method references, which would link against the protobuf library.
 */
public final class SchedulerCalls {
  private static final int STATUS_UUID = 11;

  /** The value of {@code Call.type}, and the field that holds the call's arguments. */
  enum Type {
    SUBSCRIBE(1, 3),
    TEARDOWN(2, 0),
    ACCEPT(3, 4),
    DECLINE(4, 5),
    REVIVE(5, 15),
    KILL(6, 6),
    ACKNOWLEDGE(8, 8),
    RECONCILE(9, 9),
    MESSAGE(10, 10),
    REQUEST(11, 11),
    SUPPRESS(12, 16),
    UPDATE_FRAMEWORK(17, 19);

    final int number;
    final int field;

    Type(int number, int field) {
      this.number = number;
      this.field = field;
    }
  }

  /** A call without its framework ID. */
  public static final class Call {
    final Type type;
    private final Encoder arguments;

    private Call(Type type, Encoder arguments) {
      this.type = type;
      this.arguments = arguments;
    }

    byte[] encode(FrameworkInfo framework) {
      FrameworkID id = framework.getId();
      Encoder call = new Encoder().bytes(1, framework.hasId() ? id.toByteArray() : null);
      call.number(2, type.number);
      return (arguments == null ? call : call.message(type.field, arguments)).toBytes();
    }
  }

  private SchedulerCalls() {}

  /** SUBSCRIBE and UPDATE_FRAMEWORK have the same arguments. */
  static Call describe(
      Type type, FrameworkInfo framework, Collection<String> suppressed, byte[] constraints) {
    Encoder arguments = new Encoder().bytes(1, framework.toByteArray());
    return new Call(type, arguments.strings(2, suppressed).bytes(3, constraints));
  }

  /** REVIVE and SUPPRESS have the same arguments. */
  static Call forRoles(Type type, Collection<String> roles) {
    return new Call(type, new Encoder().strings(1, roles));
  }

  static Call teardown() {
    return new Call(Type.TEARDOWN, null);
  }

  static Call accept(
      Collection<OfferID> offers, Collection<Offer.Operation> operations, Filters filters) {
    Encoder accept = new Encoder().repeated(1, offers, offer -> offer.toByteArray());
    accept.repeated(2, operations, operation -> operation.toByteArray());
    return new Call(Type.ACCEPT, accept.bytes(3, filters.toByteArray()));
  }

  static Call acknowledge(TaskStatus status) {
    Encoder acknowledge = new Encoder().bytes(1, status.getSlaveId().toByteArray());
    acknowledge.bytes(2, status.getTaskId().toByteArray());
    acknowledge.bytes(3, Fields.ofValid(status.toByteArray()).bytes(STATUS_UUID));
    return new Call(Type.ACKNOWLEDGE, acknowledge);
  }

  public static Call decline(OfferID offer, Filters filters) {
    Encoder decline = new Encoder().bytes(1, offer.toByteArray());
    return new Call(Type.DECLINE, decline.bytes(2, filters.toByteArray()));
  }

  public static Call kill(TaskID task) {
    return new Call(Type.KILL, new Encoder().bytes(1, task.toByteArray()));
  }

  public static Call reconcile(Collection<TaskStatus> statuses) {
    Encoder reconcile = new Encoder();
    for (TaskStatus status : statuses) {
      Encoder task = new Encoder().bytes(1, status.getTaskId().toByteArray());
      task.bytes(2, status.hasSlaveId() ? status.getSlaveId().toByteArray() : null);
      reconcile.message(1, task);
    }
    return new Call(Type.RECONCILE, reconcile);
  }

  public static Call message(SlaveID agent, ExecutorID executor, byte[] data) {
    Encoder message = new Encoder().bytes(1, agent.toByteArray());
    return new Call(Type.MESSAGE, message.bytes(2, executor.toByteArray()).bytes(3, data));
  }

  public static Call request(Collection<Request> requests) {
    return new Call(Type.REQUEST, new Encoder().repeated(1, requests, each -> each.toByteArray()));
  }
}
