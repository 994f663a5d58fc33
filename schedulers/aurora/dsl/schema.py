"""The pystachio types that `.aurora` files use, with the fields and defaults of Aurora's schema.

The defaults are repeated from `schedulers.aurora.definition`, because a file can refer to them in
templates.
"""

from typing import Any

from pystachio import (
    Boolean,
    Choice,
    Default,
    Enum,
    Float,
    Integer,
    List,
    Map,
    Required,
    String,
    Struct,
)

BYTES, KB, MB, GB, TB = (1024**power for power in range(5))
AURORA_EXECUTOR_NAME = "AuroraExecutor"
_SIMPLE = {bool: Boolean, int: Integer, float: Float, str: String}


def _struct(type_name: str, /, **fields: Any) -> Any:
    """Return a struct type. A field is given as a type, or as a default that implies the type."""
    for name, value in fields.items():
        if type(value) in _SIMPLE:
            fields[name] = Default(_SIMPLE[type(value)], value)
        elif hasattr(type(value), "TYPEMAP"):
            fields[name] = Default(type(value), value)
    return type(Struct)(type_name, (Struct,), fields)


_TEXT, _NUMBER, _DECIMAL = Required(String), Required(Integer), Required(Float)

# Processes and tasks
LoggerDestination = Enum("file", "console", "both", "none")
LoggerMode = Enum("standard", "rotate")
RotatePolicy = _struct("RotatePolicy", log_size=100 * MB, backups=5)
Logger = _struct("Logger", destination=LoggerDestination, mode=LoggerMode, rotate=RotatePolicy)
Resources = _struct("Resources", cpu=_DECIMAL, ram=_NUMBER, disk=_NUMBER, gpu=0)
Constraint = _struct("Constraint", order=List(String))
Process = _struct(
    "Process",
    name=_TEXT,
    cmdline=_TEXT,
    daemon=False,
    ephemeral=False,
    final=False,
    max_failures=1,
    min_duration=5,
    logger=Logger,
    resources=Resources,
)
Task = _struct(
    "Task",
    name="{{processes[0].name}}",
    resources=Resources,
    processes=List(Process),
    constraints=Default(List(Constraint), []),
    max_concurrency=0,
    max_failures=1,
    finalization_wait=30,
    user=String,
)

# Updates and SLAs
QueueUpdateStrategy = _struct("QueueUpdateStrategy", batch_size=1)
BatchUpdateStrategy = _struct("BatchUpdateStrategy", batch_size=1, autopause_after_batch=False)
VariableBatchUpdateStrategy = _struct(
    "VariableBatchUpdateStrategy", batch_sizes=Required(List(Integer)), autopause_after_batch=False
)
UpdateConfig = _struct(
    "UpdateConfig",
    update_strategy=Choice([QueueUpdateStrategy, BatchUpdateStrategy, VariableBatchUpdateStrategy]),
    batch_size=1,
    wait_for_batch_completion=False,
    watch_secs=45,
    max_per_shard_failures=0,
    max_total_failures=0,
    rollback_on_failure=True,
    sla_aware=False,
    pulse_interval_secs=Integer,
    restart_threshold=Integer,
)
CountSlaPolicy = _struct("CountSlaPolicy", count=_NUMBER, duration_secs=_NUMBER)
PercentageSlaPolicy = _struct("PercentageSlaPolicy", percentage=_DECIMAL, duration_secs=_NUMBER)
CoordinatorSlaPolicy = _struct("CoordinatorSlaPolicy", coordinator_url=_TEXT, status_key="drain")
PartitionPolicy = _struct("PartitionPolicy", reschedule=True, delay_secs=0)

# Health checks, the life cycle and discovery
HttpHealthChecker = _struct(
    "HttpHealthChecker", endpoint="/health", expected_response="ok", expected_response_code=0
)
ShellHealthChecker = _struct("ShellHealthChecker", shell_command=_TEXT)
HealthCheckerConfig = _struct(
    "HealthCheckerConfig", http=HttpHealthChecker, shell=ShellHealthChecker
)
DefaultHealthChecker = HealthCheckerConfig(http=HttpHealthChecker())
HealthCheckConfig = _struct(
    "HealthCheckConfig",
    health_checker=DefaultHealthChecker,
    interval_secs=10.0,
    initial_interval_secs=15.0,
    timeout_secs=1.0,
    min_consecutive_successes=1,
    max_consecutive_failures=0,
    # Older releases had these fields in place of `health_checker`.
    endpoint=String,
    expected_response=String,
    expected_response_code=Integer,
    shell_command=String,
    type=String,
)
HttpLifecycleConfig = _struct(
    "HttpLifecycleConfig",
    port="health",
    graceful_shutdown_endpoint="/quitquitquit",
    graceful_shutdown_wait_secs=5,
    shutdown_endpoint="/abortabortabort",
    shutdown_wait_secs=5,
)
LifecycleConfig = _struct("LifecycleConfig", http=HttpLifecycleConfig)
DefaultLifecycleConfig = LifecycleConfig(http=HttpLifecycleConfig())
DisableLifecycle = LifecycleConfig()
Announcer = _struct(
    "Announcer",
    primary_port="http",
    portmap=Default(Map(String, String), {"aurora": "{{primary_port}}"}),
    zk_path=String,
)

# Containers
Parameter = _struct("Parameter", name=_TEXT, value=_TEXT)
Docker = _struct("Docker", image=_TEXT, parameters=Default(List(Parameter), []))
Container = _struct("Container", docker=Docker)
DockerImage = _struct("DockerImage", name=_TEXT, tag=_TEXT)
AppcImage = _struct("AppcImage", name=_TEXT, image_id=_TEXT)
Mode = Enum("RO", "RW")
Volume = _struct("Volume", host_path=_TEXT, container_path=_TEXT, mode=Required(Mode))
Mesos = _struct("Mesos", image=Choice([AppcImage, DockerImage]), volumes=Default(List(Volume), []))

# Jobs
Metadata = _struct("Metadata", key=_TEXT, value=_TEXT)
ExecutorConfig = _struct("ExecutorConfig", name=AURORA_EXECUTOR_NAME, data="")
MesosJob = _struct(
    "MesosJob",
    cluster=_TEXT,
    role=_TEXT,
    environment=_TEXT,
    name="{{task.name}}",
    contact=String,
    task=Required(Task),
    instances=1,
    service=False,
    max_task_failures=1,
    cron_schedule=String,
    cron_collision_policy="KILL_EXISTING",
    tier=String,
    production=False,
    priority=0,
    constraints=Map(String, String),
    container=Choice([Container, Docker, Mesos]),
    metadata=Default(List(Metadata), []),
    announce=Announcer,
    health_check_config=HealthCheckConfig(),
    lifecycle=DefaultLifecycleConfig,
    update_config=UpdateConfig(),
    sla_policy=Choice([CoordinatorSlaPolicy, CountSlaPolicy, PercentageSlaPolicy]),
    partition_policy=PartitionPolicy,
    executor_config=ExecutorConfig(),
    enable_hooks=False,
    secrets=List(String),
    secret_env=Map(String, String),
    secret_files=Map(String, String),
    host_paths=List(String),
    task_links=Map(String, String),
    daemon=Boolean,  # the earliest name of `service`
)
Job = MesosJob
Service = Job(service=True)
