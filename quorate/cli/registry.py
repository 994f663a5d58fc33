"""The table of top-level commands. A command's module is imported only when the command runs."""

from typing import NamedTuple

WORK, CLUSTER, SHARING = "Run workloads", "Operate the cluster", "Share resources"
STORAGE, LOCAL = "Replicated log and state", "Local cluster and shell"
ACCESS = "Users and access"


class Entry(NamedTuple):
    """A top-level command: its Typer application as `module:name`, and its line in the help."""

    application: str
    panel: str
    summary: str


def _entry(application: str, panel: str, summary: str) -> Entry:
    """Return an entry whose module is given relative to `quorate.cli.commands`."""
    return Entry(f"quorate.cli.commands.{application}", panel, summary)


COMMANDS = {
    "run": Entry("schedulers.run.main:app", WORK, "Run a command in the cluster and wait for it."),
    "apply": _entry("apply.commands:apply_app", WORK, "Create or update the workloads in a file."),
    "plan": _entry("apply.commands:plan_app", WORK, "Show what applying a file would change."),
    "workload": _entry("workload.commands:app", WORK, "List the workloads of all kinds."),
    "service": _entry("service.commands:app", WORK, "Run and update services."),
    "stateful": _entry(
        "stateful.commands:app", WORK, "Run Kafka, Cassandra and other stateful sets."
    ),
    "cron": _entry("cron.commands:app", WORK, "Run jobs on a schedule or after other jobs."),
    "batch": _entry("batch.commands:app", WORK, "Queue jobs and share the cluster between users."),
    "aurora": _entry("aurora.commands:app", WORK, "Run the jobs in .aurora files."),
    "elastic": _entry("elastic.commands:app", WORK, "Run YARN, Dask and build agents on demand."),
    "spark-submit": _entry("spark:app", WORK, "Run a Spark application and wait for it."),
    "mpirun": _entry("mpi.commands:app", WORK, "Run an MPI program in the cluster."),
    "secret": _entry("secret.commands:app", WORK, "Set, list and remove the secrets of tasks."),
    "task": _entry("task.commands:app", WORK, "List, inspect, enter and kill tasks."),
    "framework": _entry("scheduling.framework:app", WORK, "List, inspect and remove frameworks."),
    "explain": _entry("scheduling.explain:app", WORK, "Explain why a workload is waiting."),
    "agent": _entry("agent.commands:app", CLUSTER, "Start an agent, or list and drain agents."),
    "master": _entry("masters:app", CLUSTER, "Start a master, or list and replace masters."),
    "scheduler": _entry("scheduler.commands:app", CLUSTER, "Run the built-in schedulers."),
    "maintenance": _entry("agent.maintenance:app", CLUSTER, "Schedule maintenance windows."),
    "event": _entry("log.commands:event_app", CLUSTER, "List or follow the cluster's events."),
    "init": _entry("deploy.commands:init_app", CLUSTER, "Write the files of a secure cluster."),
    "config": _entry("deploy.commands:config_app", CLUSTER, "Validate a configuration file."),
    "monitoring": _entry("monitoring:app", CLUSTER, "Set up Prometheus and Grafana."),
    "doctor": _entry("deploy.commands:doctor_app", CLUSTER, "Check this host and the cluster."),
    "role": _entry("scheduling.role:app", SHARING, "List roles and set their weights."),
    "quota": _entry("resources.quota:app", SHARING, "Set the guarantees and limits of roles."),
    "policy": _entry("resources.policy:app", SHARING, "Set the offer policies of roles."),
    "reservation": _entry("resources.reservations:app", SHARING, "Reserve resources on agents."),
    "booking": _entry("resources.bookings:app", SHARING, "Reserve resources by time or share."),
    "volume": _entry("resources.volumes:app", SHARING, "Manage persistent volumes."),
    "offer": _entry("scheduling.offer:app", SHARING, "List outstanding offers."),
    "operation": _entry("scheduling.operation:app", SHARING, "List pending offer operations."),
    "capacity": _entry("capacity.commands:app", SHARING, "Size services and plan capacity."),
    "login": _entry("access.login:login_app", ACCESS, "Store a cluster's address and credentials."),
    "logout": _entry("access.login:logout_app", ACCESS, "Delete a stored context."),
    "context": _entry("access.login:context_app", ACCESS, "List and select stored contexts."),
    "user": _entry("access.user:app", ACCESS, "Add, list, rotate and remove principals."),
    "acl": _entry("access.acl:app", ACCESS, "Grant, revoke, list and check access rules."),
    "token": _entry("access.token:app", ACCESS, "Manage the join tokens of agents."),
    "audit": _entry("access.audit:app", ACCESS, "List recorded changes and entries into tasks."),
    "log": _entry("log.commands:app", STORAGE, "Inspect, back up and restore the log."),
    "replay": _entry("log.commands:replay_app", STORAGE, "Show the cluster at an earlier time."),
    "state": _entry("state.commands:app", STORAGE, "Read and change keys and leases."),
    "journal": _entry("state.journal:app", STORAGE, "Read and write journals."),
    "rlog": Entry("rlog.standalone.main:app", STORAGE, "Start a member of a standalone log."),
    "dev": _entry("local:dev_app", LOCAL, "Run a development cluster on this host."),
    "demo": _entry("local:demo_app", LOCAL, "Watch a cluster survive the loss of its leader."),
    "jvm-driver": _entry("jvm_driver:app", LOCAL, "Print the path of the Java Mesos driver."),
    "completion": _entry("shell:completion_app", LOCAL, "Print a shell completion script."),
    "version": _entry("shell:version_app", LOCAL, "Print the version."),
}

# Each short form, with the command that it stands for.
ALIASES = {
    "ps": "task list",
    "logs": "task logs",
    "exec": "task exec",
    "attach": "task attach",
    "files": "task files",
    "kill": "task kill",
    "top": "task top",
    "frameworks": "framework list",
    "teardown": "framework teardown",
    "agents": "agent list",
    "masters": "master",
    "events": "event list",
    "roles": "role list",
    "weight": "role weight",
    "reservations": "reservation list",
    "reserve": "reservation create",
    "unreserve": "reservation remove",
    "offers": "offer list",
    "operations": "operation list",
}
# These aliases have an application of their own. `masters` lists where `master` starts a daemon.
ALIAS_APPLICATIONS = {"masters": "quorate.cli.commands.masters:plural_app"}
