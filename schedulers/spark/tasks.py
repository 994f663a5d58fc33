"""Describe the tasks that run Spark's executors and its driver."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from protocol.messages.values import Constraint, Image, TaskDescription, Uri, Variable
from protocol.parsing.numbers import parse_number
from protocol.resources import EMPTY, Resources
from schedulers.matching import Demand, list_ports
from schedulers.spark.errors import SparkError
from schedulers.spark.messages import Start
from schedulers.spark.properties import parse_mebibytes

DRIVER_TASK = "driver"
DRIVER_PORTS = 4  # The submitter's connection, RPC, the block manager and the web UI.
DRIVER_ENVIRONMENT = "spark.quorate.driverEnv."
OVERHEAD_MIB_MIN = 384  # Spark's default.
CPUS_MAX = 100_000
# Sets SPARK_HOME from the first argument, an unpacked archive or the image, and runs the rest.
FIND_SPARK = """
if [ -n "$1" ]; then SPARK_HOME=$1; else
    for SPARK_HOME in "$PWD" "$PWD"/* "${SPARK_HOME:-/opt/spark}"; do
        [ -x "$SPARK_HOME/bin/spark-class" ] && break
    done
fi
if [ ! -x "$SPARK_HOME/bin/spark-class" ]; then
    echo "the task finds no Spark in ${1:-the archive or the image} on this agent; install it" \\
        "where the tasks' user can read it, or pass --agent-home, --uri or --image" >&2
    exit 127
fi
export SPARK_HOME SPARK_LOCAL_IP="${SPARK_LOCAL_IP:-$QUORATE_AGENT_HOST}"
export SPARK_LOCAL_DIRS="${SPARK_LOCAL_DIRS:-/tmp}"
shift
"""
RUN_EXECUTOR = """
exec "$SPARK_HOME/bin/spark-class" org.apache.spark.executor.CoarseGrainedExecutorBackend \\
    --hostname "$QUORATE_AGENT_HOST" "$@"
"""
RUN_DRIVER = 'exec "$QUORATE_PYTHON" -m schedulers.spark.driver_task "$@"'


@dataclass(frozen=True, slots=True)
class TaskOptions:
    """Where tasks find Spark, which agents may run them, and the settings that they all have."""

    home: str = ""  # Empty: in the archive or the image.
    uris: tuple[Uri, ...] = ()
    image: str = ""
    constraints: tuple[Constraint, ...] = ()
    common: TaskDescription = field(default_factory=TaskDescription)  # From the shared flags.
    executor_resources: Resources = EMPTY  # In addition to those that Spark requests.


def executor_task_id(executor: str) -> str:
    return f"executor-{executor}"


def executor_demand(start: Start, options: TaskOptions) -> Demand:
    """The port is for the block manager."""
    resources = _resources(start.cpus, start.memory_mib) + options.executor_resources
    return Demand("executor", resources, 1, options.constraints)


def driver_demand(settings: Mapping[str, str], options: TaskOptions) -> Demand:
    """Size the driver as Spark's own cluster managers do. Raises: SparkError."""

    def memory(key: str, default: int) -> int:
        return parse_mebibytes(key, settings[key]) if key in settings else default

    def number(key: str, default: float) -> float:
        try:
            return parse_number(settings[key], 0.001, CPUS_MAX) if key in settings else default
        except ValueError as error:
            raise SparkError(f"{key}: {error}") from None

    heap = memory("spark.driver.memory", 1024)
    share = int(heap * number("spark.driver.memoryOverheadFactor", 0.1))
    least = memory("spark.driver.minMemoryOverhead", OVERHEAD_MIB_MIN)
    total = heap + memory("spark.driver.memoryOverhead", max(share, least))
    resources = _resources(
        number("spark.quorate.driver.cpus", number("spark.driver.cores", 1)), total
    )
    return Demand(DRIVER_TASK, resources, DRIVER_PORTS, options.constraints)


def describe_executor(
    executor: str, start: Start, resources: Resources, options: TaskOptions
) -> TaskDescription:
    port = f"-Dspark.blockManager.port={list_ports(resources)[0]}"
    java_options = (each.replace("{{EXECUTOR_ID}}", executor) for each in start.java_options)
    environment = (
        start.environment
        | _given_variables(options)
        | {
            "SPARK_EXECUTOR_MEMORY": f"{start.heap_mib}m",
            "SPARK_EXECUTOR_OPTS": " ".join(map(_quote, (port, *java_options))),
        }
    )
    if start.class_path:
        environment["SPARK_EXECUTOR_CLASSPATH"] = start.class_path
    if start.library_path:
        paths = (start.library_path, environment.get("LD_LIBRARY_PATH"))
        environment["LD_LIBRARY_PATH"] = ":".join(filter(None, paths))
    arguments = (
        *("--driver-url", start.driver_url, "--app-id", start.app_id),
        *("--executor-id", executor, "--cores", str(start.cores), "--resourceProfileId", "0"),
    )
    task_id = executor_task_id(executor)
    return _describe(task_id, RUN_EXECUTOR, arguments, environment, resources, options)


def describe_driver(
    token_digest: str, settings: Mapping[str, str], resources: Resources, options: TaskOptions
) -> TaskDescription:
    environment = {
        key.removeprefix(DRIVER_ENVIRONMENT): value
        for key, value in settings.items()
        if key.startswith(DRIVER_ENVIRONMENT)
    }
    environment |= _given_variables(options)
    return _describe(DRIVER_TASK, RUN_DRIVER, (token_digest,), environment, resources, options)


def _describe(
    task_id: str,
    script: str,
    arguments: tuple[str, ...],
    environment: Mapping[str, str],
    resources: Resources,
    options: TaskOptions,
) -> TaskDescription:
    image = Image(options.image, ignores_entrypoint=bool(options.image))
    return replace(
        options.common,
        task_id=task_id,
        command=("/bin/sh", "-c", FIND_SPARK + script, "spark", options.home, *arguments),
        resources=resources,
        environment=tuple(Variable(name, value) for name, value in environment.items()),
        uris=options.uris,
        container=replace(
            options.common.container, image=image, has_runtime=task_id == DRIVER_TASK
        ),
    )


def _given_variables(options: TaskOptions) -> dict[str, str]:
    return {each.name: each.value for each in options.common.environment}


def _resources(cpus: float, memory_mib: int) -> Resources:
    return Resources({"cpus": max(1, round(cpus * 1000)), "mem": memory_mib << 20})


def _quote(option: str) -> str:
    """Quote a word for Spark's launcher."""
    return '"' + option.replace("\\", "\\\\").replace('"', '\\"') + '"'
