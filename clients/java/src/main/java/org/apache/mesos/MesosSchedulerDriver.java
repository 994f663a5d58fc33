package org.apache.mesos;

import java.util.Collection;
import java.util.Collections;
import java.util.Objects;
import org.apache.mesos.Protos.Credential;
import org.apache.mesos.Protos.ExecutorID;
import org.apache.mesos.Protos.Filters;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.OfferID;
import org.apache.mesos.Protos.Request;
import org.apache.mesos.Protos.SlaveID;
import org.apache.mesos.Protos.Status;
import org.apache.mesos.Protos.TaskID;
import org.apache.mesos.Protos.TaskInfo;
import org.apache.mesos.Protos.TaskStatus;
import org.apache.mesos.scheduler.Protos.OfferConstraints;
import quorate.mesos.SchedulerCalls;
import quorate.mesos.SchedulerSession;

/**
 * Replaces the native scheduler driver with a client of the v1 HTTP API.
 *
 * <p>{@code master} is the HTTP address of a master, or a comma-separated list of them.
 */
public class MesosSchedulerDriver implements SchedulerDriver {
  private static final Collection<String> NO_ROLES = Collections.emptyList();

  private final SchedulerSession session;

  public MesosSchedulerDriver(Scheduler scheduler, FrameworkInfo framework, String master) {
    this(scheduler, framework, master, true);
  }

  public MesosSchedulerDriver(
      Scheduler scheduler, FrameworkInfo framework, String master, Credential credential) {
    this(scheduler, framework, master, true, credential);
  }

  public MesosSchedulerDriver(
      Scheduler scheduler,
      FrameworkInfo framework,
      String master,
      boolean implicitAcknowledgements) {
    this(scheduler, framework, master, implicitAcknowledgements, null);
  }

  public MesosSchedulerDriver(
      Scheduler scheduler,
      FrameworkInfo framework,
      String master,
      boolean implicitAcknowledgements,
      Credential credential) {
    this(scheduler, framework, NO_ROLES, master, implicitAcknowledgements, credential);
  }

  public MesosSchedulerDriver(
      Scheduler scheduler,
      FrameworkInfo framework,
      Collection<String> suppressedRoles,
      String master,
      boolean implicitAcknowledgements) {
    this(scheduler, framework, suppressedRoles, master, implicitAcknowledgements, null);
  }

  public MesosSchedulerDriver(
      Scheduler scheduler,
      FrameworkInfo framework,
      Collection<String> suppressedRoles,
      String master,
      boolean implicitAcknowledgements,
      Credential credential) {
    session =
        new SchedulerSession(
            this,
            Objects.requireNonNull(scheduler, "the scheduler is null"),
            Objects.requireNonNull(framework, "the FrameworkInfo is null"),
            Objects.requireNonNull(suppressedRoles, "the suppressed roles are null"),
            Objects.requireNonNull(master, "the master's address is null"),
            implicitAcknowledgements,
            credential);
  }

  @Override
  public Status start() {
    return session.start();
  }

  @Override
  public Status stop(boolean failover) {
    return session.stop(failover);
  }

  @Override
  public Status stop() {
    return stop(false);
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
  public Status requestResources(Collection<Request> requests) {
    return session.send(SchedulerCalls.request(requests));
  }

  @Override
  public Status launchTasks(OfferID offer, Collection<TaskInfo> tasks) {
    return launchTasks(offer, tasks, Filters.getDefaultInstance());
  }

  @Override
  public Status launchTasks(OfferID offer, Collection<TaskInfo> tasks, Filters filters) {
    return launchTasks(Collections.singleton(offer), tasks, filters);
  }

  @Override
  public Status launchTasks(Collection<OfferID> offers, Collection<TaskInfo> tasks) {
    return launchTasks(offers, tasks, Filters.getDefaultInstance());
  }

  @Override
  public Status launchTasks(
      Collection<OfferID> offers, Collection<TaskInfo> tasks, Filters filters) {
    if (tasks.isEmpty()) {
      return acceptOffers(offers, Collections.emptyList(), filters);
    }
    Offer.Operation launch =
        Offer.Operation.newBuilder()
            .setType(Offer.Operation.Type.LAUNCH)
            .setLaunch(Offer.Operation.Launch.newBuilder().addAllTaskInfos(tasks).build())
            .build();
    return acceptOffers(offers, Collections.singleton(launch), filters);
  }

  @Override
  public Status acceptOffers(
      Collection<OfferID> offers, Collection<Offer.Operation> operations, Filters filters) {
    return session.accept(offers, operations, filters);
  }

  @Override
  public Status killTask(TaskID task) {
    return session.send(SchedulerCalls.kill(task));
  }

  @Override
  public Status declineOffer(OfferID offer) {
    return declineOffer(offer, Filters.getDefaultInstance());
  }

  @Override
  public Status declineOffer(OfferID offer, Filters filters) {
    return session.send(SchedulerCalls.decline(offer, filters));
  }

  @Override
  public Status reviveOffers() {
    return session.setSuppressed(NO_ROLES, false);
  }

  @Override
  public Status reviveOffers(Collection<String> roles) {
    return roles.isEmpty() ? session.status() : session.setSuppressed(roles, false);
  }

  @Override
  public Status suppressOffers() {
    return session.setSuppressed(NO_ROLES, true);
  }

  @Override
  public Status suppressOffers(Collection<String> roles) {
    return roles.isEmpty() ? session.status() : session.setSuppressed(roles, true);
  }

  @Override
  public Status acknowledgeStatusUpdate(TaskStatus status) {
    return session.acknowledge(status);
  }

  @Override
  public Status sendFrameworkMessage(ExecutorID executor, SlaveID agent, byte[] data) {
    return session.send(SchedulerCalls.message(agent, executor, data));
  }

  @Override
  public Status reconcileTasks(Collection<TaskStatus> statuses) {
    return session.send(SchedulerCalls.reconcile(statuses));
  }

  @Override
  public Status updateFramework(FrameworkInfo framework, Collection<String> suppressedRoles) {
    return session.update(framework, suppressedRoles, null);
  }

  @Override
  public Status updateFramework(
      FrameworkInfo framework, Collection<String> suppressedRoles, OfferConstraints constraints) {
    return session.update(framework, suppressedRoles, constraints.toByteArray());
  }
}
