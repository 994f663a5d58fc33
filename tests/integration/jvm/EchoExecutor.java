import org.apache.mesos.*;
import org.apache.mesos.Protos.*;

/** Returns each message to the scheduler, and keeps its tasks until they are killed. */
public class EchoExecutor implements Executor {
  public static void main(String[] arguments) {
    new MesosExecutorDriver(new EchoExecutor()).run();
  }

  public void launchTask(ExecutorDriver driver, TaskInfo task) {
    TaskStatus.Builder status = TaskStatus.newBuilder().setTaskId(task.getTaskId());
    driver.sendStatusUpdate(status.setState(TaskState.TASK_RUNNING).setData(task.getData()).build());
  }

  public void killTask(ExecutorDriver driver, TaskID task) {
    driver.sendStatusUpdate(
        TaskStatus.newBuilder().setTaskId(task).setState(TaskState.TASK_KILLED).build());
    driver.stop();
  }

  public void frameworkMessage(ExecutorDriver driver, byte[] data) {
    driver.sendFrameworkMessage(data);
  }

  public void registered(ExecutorDriver d, ExecutorInfo e, FrameworkInfo f, SlaveInfo agent) {}

  public void reregistered(ExecutorDriver driver, SlaveInfo agent) {}

  public void disconnected(ExecutorDriver driver) {}

  public void shutdown(ExecutorDriver driver) {}

  public void error(ExecutorDriver driver, String message) {
    System.err.println(message);
  }
}
