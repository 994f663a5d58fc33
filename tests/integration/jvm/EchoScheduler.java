import java.util.*;
import org.apache.mesos.*;
import org.apache.mesos.Protos.*;

/**
 * Launches a task in an EchoExecutor, exchanges a message, kills the task and prints each callback.
 *
 * <p>Arguments: the masters, a mode, and optionally a principal and its secret. The mode `explicit`
 * acknowledges updates itself, and `reconnect` goes on only after a reconnection.
 */
public class EchoScheduler implements Scheduler {
  static final TaskID TASK = TaskID.newBuilder().setValue("echo task").build();
  static final ExecutorID EXECUTOR = ExecutorID.newBuilder().setValue("echo").build();
  static String mode;
  boolean isLaunched;

  public static void main(String[] arguments) {
    MesosNativeLibrary.load();
    mode = arguments[1];
    FrameworkInfo info = FrameworkInfo.newBuilder().setName("echo").setUser("").build();
    boolean isImplicit = !mode.equals("explicit");
    Scheduler scheduler = new EchoScheduler();
    SchedulerDriver driver;
    if (arguments.length > 2) {
      Credential login =
          Credential.newBuilder().setPrincipal(arguments[2]).setSecret(arguments[3]).build();
      driver = new MesosSchedulerDriver(scheduler, info, arguments[0], isImplicit, login);
    } else {
      driver = new MesosSchedulerDriver(scheduler, info, arguments[0], isImplicit);
    }
    System.out.println(driver.run());
  }

  static Resource scalar(String name, double value) {
    Resource.Builder resource = Resource.newBuilder().setName(name).setType(Value.Type.SCALAR);
    return resource.setScalar(Value.Scalar.newBuilder().setValue(value)).build();
  }

  public void resourceOffers(SchedulerDriver driver, List<Offer> offers) {
    for (Offer offer : offers) {
      if (isLaunched) {
        driver.declineOffer(offer.getId());
        continue;
      }
      isLaunched = true;
      String classPath = System.getProperty("java.class.path");
      String java = "exec java -XX:TieredStopAtLevel=1 -cp " + classPath + " EchoExecutor";
      ExecutorInfo.Builder executor = ExecutorInfo.newBuilder().setExecutorId(EXECUTOR);
      executor.setCommand(CommandInfo.newBuilder().setValue(java));
      executor.addResources(scalar("cpus", 1)).addResources(scalar("mem", 256));
      TaskInfo.Builder task = TaskInfo.newBuilder().setName("echo").setTaskId(TASK);
      task.setSlaveId(offer.getSlaveId()).setExecutor(executor).setData(TASK.getValueBytes());
      task.addResources(scalar("cpus", 0.1));
      driver.launchTasks(Collections.singleton(offer.getId()), Collections.singleton(task.build()));
      driver.suppressOffers();
    }
  }

  public void statusUpdate(SchedulerDriver driver, TaskStatus status) {
    boolean isReconciled = status.getReason() == TaskStatus.Reason.REASON_RECONCILIATION;
    String detail = isReconciled ? "reconciled" : status.getData().toStringUtf8();
    System.out.println((status.getState() + " " + detail).trim());
    if (mode.equals("explicit")) {
      driver.acknowledgeStatusUpdate(status);
    }
    if (status.getState() != TaskState.TASK_RUNNING) {
      System.err.println(status);
      driver.stop();
    } else if (isReconciled) {
      driver.sendFrameworkMessage(EXECUTOR, status.getSlaveId(), new byte[] {0, -1, 10});
    } else if (!mode.equals("reconnect")) {
      driver.reconcileTasks(Collections.singleton(status));
    }
  }

  public void frameworkMessage(SchedulerDriver driver, ExecutorID id, SlaveID agent, byte[] data) {
    System.out.println("message " + id.getValue() + " " + Arrays.toString(data));
    driver.killTask(TASK);
  }

  public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {
    System.out.println("registered");
  }

  public void reregistered(SchedulerDriver driver, MasterInfo master) {
    System.out.println("reregistered");
    driver.reconcileTasks(Collections.emptyList());
  }

  public void disconnected(SchedulerDriver driver) {
    System.out.println("disconnected");
  }

  public void error(SchedulerDriver driver, String message) {
    System.out.println("error " + message);
  }

  public void offerRescinded(SchedulerDriver driver, OfferID offer) {}

  public void slaveLost(SchedulerDriver driver, SlaveID agent) {}

  public void executorLost(SchedulerDriver driver, ExecutorID id, SlaveID agent, int status) {}
}
