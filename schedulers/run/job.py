"""The job model: the tasks to run, the number of instances and their resource demands."""

import os
import re
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from protocol.messages.values import (
    Console,
    Container,
    Image,
    Mount,
    TaskDescription,
    Uri,
)
from protocol.model.ids import check_id
from protocol.model.uris import TAR_ENDINGS, redact_secrets
from protocol.parsing.constraints import parse_constraints
from protocol.parsing.signals import parse_signal
from protocol.resources import parse_amount_flags, sum_resources
from schedulers.groups import make_group
from schedulers.matching import Demand, Placement, list_ports, pick_ports
from schedulers.run.errors import JobError
from schedulers.run.task_flags import (
    DEFAULT_ISOLATION,
    DEFAULT_TIMING,
    CheckTiming,
    IsolationOptions,
    find_ports,
    make_container,
    make_isolation,
    parse_checks,
)
from schedulers.task_options import SharedOptions, apply_options

DETACHED_FAILOVER_S = 7 * 86_400.0  # A detached or durable job outlives its process for this long.
INSTANCES_MAX = 10_000  # Larger jobs need a long-running framework.
# The maximum length of a job name leaves room for the instance number in task IDs.
ID_CHARS_MAX = 100
AMOUNTS = ("cpus", "mem", "disk", "gpus")
URI_OPTIONS = ("name", "sha256", "executable", "packed", "shared")
BOOLEANS = dict.fromkeys(("", "true", "yes", "1"), True) | dict.fromkeys(
    ("false", "no", "0"), False
)
ARCHIVES = (*TAR_ENDINGS, ".zip")


@dataclass(frozen=True, slots=True)
class JobOptions(SharedOptions):
    """The unvalidated task options from the command line."""

    command: Sequence[str]
    cpus: str = "0.1"
    mem: str = "64MiB"
    disk: str = ""
    gpus: str = ""
    ports: int = 0
    instances: int = 1
    name: str = ""
    uris: Sequence[str] = ()
    constraints: Sequence[str] = ()
    volumes: Sequence[str] = ()
    is_shell: bool = False
    max_time: float = 0
    disconnect_timeout: float = 0  # In seconds.
    kill_grace: float = 0
    kill_signal: str = ""
    preemptible: bool = False
    priority: int = 0
    checks: Sequence[str] = ()
    ready_checks: Sequence[str] = ()
    check_timing: CheckTiming = DEFAULT_TIMING
    network: str = ""
    publish: Sequence[str] = ()
    receive_max: str = ""
    send_max: str = ""
    image: str = ""
    no_entrypoint: bool = False
    isolation: IsolationOptions = DEFAULT_ISOLATION
    tty: bool = False
    stdin: bool = False


@dataclass(frozen=True, slots=True)
class Member:
    """The template of one task per instance. `name` is empty unless the task is in a group."""

    description: TaskDescription
    demand: Demand
    name: str = ""
    is_expendable: bool = False
    is_leading: bool = False


class Job:
    """A job's instances, each with its resource demand on one agent and its tasks."""

    def __init__(self, name: str, members: Sequence[Member], instances: int = 1) -> None:
        """Raises: JobError."""
        if not 1 <= instances <= INSTANCES_MAX:
            raise JobError(f"--instances {instances}: 1 to {INSTANCES_MAX} are allowed")
        self.name = name
        self.members = {each.name: each for each in members}
        needed = _join_demands([each.demand for each in members])
        names = [f"{name}-{number}" for number in range(instances)]
        self.volumes = needed.volumes
        self.demands = {each: replace(needed, name=each) for each in names}
        self.tasks = {  # Maps each task ID to its member and the prefix of its output lines.
            self._id_of(instance, member.name): (member, self._prefix_of(instance, member.name))
            for instance in names
            for member in members
        }

    def tasks_of(self, instance: str) -> tuple[str, ...]:
        """Return the IDs of an instance's tasks."""
        return tuple(self._id_of(instance, name) for name in self.members)

    def instance_of(self, task: str) -> str:
        """Return the instance to which a task belongs."""
        member = self.tasks[task][0].name
        return task.removesuffix(f".{member}") if member else task

    def describe(self, placement: Placement) -> list[TaskDescription]:
        """Return the tasks that a placement launches."""
        instance, members = placement.demand.name, tuple(self.members.values())
        ports = placement.resources - placement.demand.resources
        tasks = []
        for member in members:
            own = pick_ports(ports, member.demand.ports)
            assert own is not None, placement
            ports = ports - own
            task = self._id_of(instance, member.name)
            resources = member.demand.resources + own
            tasks.append(replace(member.description, task_id=task, resources=resources))
        if not members[0].name:
            return tasks
        return make_group(
            instance,
            tasks,
            expendable=[self._id_of(instance, each.name) for each in members if each.is_expendable],
            leading=[self._id_of(instance, each.name) for each in members if each.is_leading],
        )

    def _id_of(self, instance: str, member: str) -> str:
        return f"{instance}.{member}" if member else instance

    def _prefix_of(self, instance: str, member: str) -> str:
        number = instance.rpartition("-")[2] if len(self.demands) > 1 else ""
        return ".".join(filter(None, (number, member)))


def make_job(options: JobOptions, make_task: Callable[[JobOptions], Member] | None = None) -> Job:
    """Return the job that the options describe. `make_task` replaces `make_member`.

    Raises: JobError.
    """
    member = (make_task or make_member)(options)
    return Job(member.description.name, [member], options.instances)


def make_member(options: JobOptions) -> Member:
    """Return the task that the options describe. Raises: JobError."""
    if not any(options.command[:1]) and (options.is_shell or not options.image):
        raise JobError("no command: pass it after --, as in: quorate run -- echo hello")
    if not 0 <= options.ports <= 1000:
        raise JobError(f"--ports {options.ports}: 0 to 1000 are allowed")
    try:
        resources = parse_amount_flags({name: getattr(options, name) for name in AMOUNTS})
        constraints = tuple(
            each for text in options.constraints for each in parse_constraints(text)
        )
        checks = parse_checks(options.checks, options.ready_checks, options.check_timing)
    except ValueError as error:
        raise JobError(str(error)) from None
    image = redact_secrets(options.image)
    name = check_name(options.name or name_of(options.command or image.split("/")[-1:]))
    command = tuple(options.command)
    if options.is_shell:
        command = ("/bin/sh", "-c", command[0] if len(command) == 1 else shlex.join(command))
    description = TaskDescription(
        name=name,
        command=command,
        uris=tuple(_make_uri(each) for each in options.uris),
        completion_ns=int(options.max_time * 1e9),
        cut_off_ns=int(options.disconnect_timeout * 1e9),
        kill_grace_ns=int(options.kill_grace * 1e9),
        kill_signal=_parse_signal(options.kill_signal),
        priority=options.priority,
        is_preemptible=options.preemptible,
        checks=checks,
        volumes=tuple(_parse_mount(each) for each in options.volumes),
        container=_make_container(options),
    )
    try:
        description = apply_options(description, options)
    except ValueError as error:
        raise JobError(str(error)) from None
    named, count = find_ports(description.container.network)
    resources, ports = resources + named, max(options.ports, count)
    volumes = tuple(each.volume for each in description.volumes)
    return Member(description, Demand(name, resources, ports, constraints, volumes))


def check_name(name: str) -> str:
    """Return the name, truncated for use in task IDs. Raises: JobError if it is not valid."""
    if error := check_id(name[:ID_CHARS_MAX]):
        raise JobError(f"--name {name!r}: {error}")
    return name[:ID_CHARS_MAX]


def name_of(command: Sequence[str]) -> str:
    """Derive the default job name from the command."""
    words = command[0].split() or ["task"]
    name = re.sub(r"[^A-Za-z0-9._-]+", "-", os.path.basename(words[0])).strip("-.")
    return name or "task"


def _join_demands(demands: Sequence[Demand]) -> Demand:
    """Combine the demands of a group's tasks into one. Raises: JobError."""
    resources = sum_resources(each.resources for each in demands)
    named = sum(len(list_ports(each.resources)) for each in demands)
    if named > len(list_ports(resources)):
        raise JobError("two tasks of the group publish the same host port")
    return Demand(
        "",
        resources,
        sum(each.ports for each in demands),
        tuple(dict.fromkeys(one for each in demands for one in each.constraints)),
        tuple(dict.fromkeys(one for each in demands for one in each.volumes)),
    )


def _make_container(options: JobOptions) -> Container:
    network = make_container(
        options.network, options.publish, options.receive_max, options.send_max
    )
    image = Image(options.image, options.no_entrypoint or options.is_shell)
    isolation = make_isolation(options.isolation)
    console = Console(has_terminal=options.tty, has_input=options.stdin)
    return replace(network, image=image, isolation=isolation, console=console)


def _parse_signal(text: str) -> int:
    """Parse a signal such as `INT`, `SIGINT` or `2`. Return 0 for an empty string."""
    number = parse_signal(text)
    if text and not number:
        raise JobError(
            f"--kill-signal {text!r} is not a signal; use a name or number such as INT or 10"
        )
    return number


def _parse_mount(text: str) -> Mount:
    volume, _, rest = text.partition(":")
    path, colon, mode = rest.partition(":")
    if not volume or not path or (colon and mode not in ("ro", "rw")):
        raise JobError(f"--volume {text!r} is not of the form VOLUME:PATH or VOLUME:PATH:ro")
    return Mount(volume, path, is_read_only=mode == "ro")


def _make_uri(text: str) -> Uri:
    """Parse a URI whose fragment holds the fetch options: name=…&sha256=…&executable&shared."""
    value, _, fragment = text.partition("#")
    chosen = dict(option.partition("=")[::2] for option in fragment.split("&") if option)
    if unknown := next((key for key in chosen if key not in URI_OPTIONS), ""):
        raise JobError(f"--uri {text!r}: unknown option {unknown!r}; use {', '.join(URI_OPTIONS)}")
    if not value.strip():
        raise JobError("--uri is empty")
    for key, given in chosen.items():
        if key in ("name", "sha256") and not given:
            raise JobError(f"--uri {text!r}: the option {key} needs a value")
        if key in ("executable", "packed", "shared") and given.lower() not in BOOLEANS:
            raise JobError(f"--uri {text!r}: the option {key} must be true or false")
    enabled = {key for key, given in chosen.items() if BOOLEANS.get(given.lower())}
    digits = chosen.get("sha256", "").lower()
    filename = chosen.get("name", "")
    return Uri(
        value,
        extract="packed" not in enabled
        and (filename or value.split("?", maxsplit=1)[0]).lower().endswith(ARCHIVES),
        executable="executable" in enabled,
        filename=filename,
        is_shared="shared" in enabled,
        checksum=f"sha256:{digits}" if digits else "",
    )
