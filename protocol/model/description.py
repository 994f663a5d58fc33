"""The rules for a task's description that need no cluster state.

The masters apply them at each launch, and schedulers apply them when they accept a definition.
"""

from protocol.messages.values import (
    CONTAINER_UNSET,
    DISCOVERY_UNSET,
    NETWORK_UNSET,
    CheckKind,
    Container,
    Group,
    TaskDescription,
    Uri,
)
from protocol.model.bounds import (
    SECOND_NS,
    check_count,
    check_duration,
    check_labels,
    check_resources,
    check_texts,
)
from protocol.model.checks import check_checks
from protocol.model.container_validation import validate_container, validate_mount_paths
from protocol.model.description_size import estimate_description_bytes
from protocol.model.digests import parse_digest
from protocol.model.ids import check_id
from protocol.model.port_mappings import validate_network
from protocol.model.reasons import Reason
from protocol.model.uris import redact_secrets
from protocol.resources import DISKS, Resources, format_amount, validate
from protocol.support.decision import Refused

URI_CHARACTERS_MAX = 4096
ARGUMENTS_MAX = 1024
VARIABLES_MAX = 1024
URIS_MAX = 64
DESCRIPTION_BYTES_MAX = 256 << 10  # Several must fit in one frame and in one log entry.
MOUNTS_MAX = 16  # Per task.
COMPLETION_MAX_NS = 10 * 365 * 86_400 * SECOND_NS
SIGNAL_MAX = 64
VISIBILITIES = ("framework", "cluster", "external")
PROTOCOLS = ("tcp", "udp")
SERVICE_PORTS_MAX = 64
DATA_BYTES_MAX = 64 << 10


def check_description(
    description: TaskDescription, grace_max_ns: int, valid_resources: Resources | None = None
) -> Refused | None:
    """Validate the description of a task to be launched.

    `valid_resources` has passed validation for an earlier task, and is not checked again.
    """
    task_id = description.task_id
    if error := check_id(task_id):
        return Refused(Reason.BAD_ID, f"task id {task_id[:140]!r}: {error}")
    if description.resources is not valid_resources and (
        refused := check_task_resources(description)
    ):
        return refused
    execution = description.execution
    if not (description.resources or execution.is_executor or execution.executor):
        text = f"task {task_id} requests no resources; give it cpus and mem"
        return Refused(Reason.BAD_RESOURCES, text)
    return (
        check_command(description)
        or check_size(description)
        or (check_environment(description) if description.environment else None)
        or (check_uris(description) if description.uris else None)
        or (check_labels(description.labels) if description.labels else None)
        or (_check_mounts(description) if description.volumes else None)
        or _check_replaces(description)
        or _check_signal(description)
        or _check_discovery(description)
        or check_execution(description)
        or (check_checks(description) if description.checks else None)
        or _check_network(description)
        or check_limits(description)
        or check_texts((("name", description.name), ("user", description.user)))
        or check_duration("kill grace", description.kill_grace_ns, grace_max_ns)
        or check_duration("completion time", description.completion_ns, COMPLETION_MAX_NS)
        or check_duration("disconnect timeout", description.cut_off_ns, COMPLETION_MAX_NS)
    )


def check_task_resources(description: TaskDescription) -> Refused | None:
    """Validate the resources that a task requests."""
    owner = f"task {description.task_id}"
    if refused := check_resources(owner, description.resources):
        return refused
    for name in description.resources.scalars:
        if name.startswith(DISKS):
            text = f"{owner} requests {name} directly; reserve it and create a volume"
            return Refused(Reason.BAD_RESOURCES, text)
    return None


def check_command(description: TaskDescription) -> Refused | None:
    """Validate a task's command and container."""
    if description.execution.executor:
        return None  # The executor runs the task, so no command is needed.
    command, image = description.command, description.container.image
    if description.container is not CONTAINER_UNSET and (
        error := validate_container(description.container)
    ):
        return Refused(Reason.BAD_DESCRIPTION, f"task {description.task_id}: {error}")
    if not any(command[:1]) and not image.name:  # An image may supply the command.
        return Refused(Reason.BAD_COMMAND, f"task {description.task_id} has no command")
    if "\0" in "".join(command):
        text = f"the command of task {description.task_id} contains a NUL character"
        return Refused(Reason.BAD_COMMAND, text)
    return check_count("arguments", len(command), ARGUMENTS_MAX)


def check_size(description: TaskDescription) -> Refused | None:
    """Validate the size of a whole description."""
    subject = f"bytes in the description of task {description.task_id}"
    return check_count(subject, estimate_description_bytes(description), DESCRIPTION_BYTES_MAX)


def check_environment(description: TaskDescription) -> Refused | None:
    """Validate the names, the values and the number of a task's variables."""
    for variable in description.environment:
        if not variable.name or "=" in variable.name or "\0" in variable.name + variable.value:
            text = f"task {description.task_id} has an invalid variable {variable.name[:80]!r}"
            return Refused(Reason.BAD_DESCRIPTION, text)
    return check_count("environment variables", len(description.environment), VARIABLES_MAX)


def check_uris(description: TaskDescription) -> Refused | None:
    """Validate the files that a task fetches."""
    for uri in description.uris:
        if not 0 < len(uri.value) <= URI_CHARACTERS_MAX or not uri.value.isprintable():
            text = f"task {description.task_id} has an invalid URI {_show(uri)}"
            return Refused(Reason.BAD_DESCRIPTION, text)
        if uri.checksum and (error := _validate_checksum(uri.checksum)):
            text = f"task {description.task_id} has an invalid checksum for {_show(uri)}: {error}"
            return Refused(Reason.BAD_DESCRIPTION, text)
        if uri.filename and (error := _validate_filename(uri.filename)):
            text = f"task {description.task_id}: invalid file name {uri.filename[:80]!r}: {error}"
            return Refused(Reason.BAD_DESCRIPTION, text)
    return check_count("URIs", len(description.uris), URIS_MAX)


def _show(uri: Uri) -> str:
    return repr(redact_secrets(uri.value)[:80])


def _check_mounts(description: TaskDescription) -> Refused | None:
    names = [mount.volume for mount in description.volumes]
    if refused := check_count("volumes in one task", len(names), MOUNTS_MAX):
        return refused
    if error := validate_mount_paths(description):
        text = f"task {description.task_id} wants {error}"
        return Refused(Reason.BAD_DESCRIPTION, text)
    if len(dict.fromkeys(names)) < len(names):
        text = f"task {description.task_id} mounts the same volume twice"
        return Refused(Reason.BAD_DESCRIPTION, text)
    return None


def _validate_checksum(checksum: str) -> str | None:
    try:
        parse_digest(checksum)
    except ValueError as error:
        return str(error)
    return None


def _validate_filename(filename: str) -> str | None:
    if "/" in filename or filename in (".", ".."):
        return "it must stay in the sandbox"
    if len(filename.encode()) > 255 or not filename.isprintable():
        return "it must be printable and at most 255 bytes long"
    return None


def _check_signal(description: TaskDescription) -> Refused | None:
    if 0 <= description.kill_signal <= SIGNAL_MAX:
        return None
    text = f"task {description.task_id} has invalid kill signal {description.kill_signal}: "
    return Refused(Reason.BAD_DESCRIPTION, f"{text}use 1 to {SIGNAL_MAX}")


def _check_discovery(description: TaskDescription) -> Refused | None:
    """Validate a task's service discovery name, visibility and ports."""
    discovery = description.discovery
    if discovery is DISCOVERY_UNSET:
        return None
    if not discovery.name:
        error = "the name is missing" if discovery.visibility or discovery.ports else None
    else:
        error = check_id(discovery.name)
    if discovery.name and discovery.visibility not in VISIBILITIES:
        error = f"visibility {discovery.visibility[:40]!r} is not one of {', '.join(VISIBILITIES)}"
    for port in discovery.ports[:SERVICE_PORTS_MAX]:
        if port.protocol not in PROTOCOLS or not port.number:
            error = (
                f"port {port.number} {port.protocol[:40]!r} is not a {' or '.join(PROTOCOLS)} port"
            )
        elif port.name and (id_error := check_id(port.name)):
            error = f"port {port.number} has invalid name {port.name[:40]!r}: {id_error}"
    if error:
        text = f"discovery of task {description.task_id}: {error}"
        return Refused(Reason.BAD_DESCRIPTION, text)
    return check_count("discovery ports", len(discovery.ports), SERVICE_PORTS_MAX)


def _check_network(description: TaskDescription) -> Refused | None:
    network = description.container.network
    if network is NETWORK_UNSET or not (error := validate_network(network, description.resources)):
        return None
    return Refused(Reason.BAD_DESCRIPTION, f"network of task {description.task_id}: {error}")


def check_limits(description: TaskDescription) -> Refused | None:
    """Check that only cpus and mem have limits and that no limit is below the request."""
    limits = description.limits
    if not limits:
        return None
    error = validate(limits)
    names = [*limits.scalars, *limits.ranges, *limits.sets]
    if other := [name for name in names if name not in ("cpus", "mem")]:
        error = f"only cpus and mem can have a limit, not {other[0]}"
    for name, limit in limits.scalars.items():
        asked = description.resources.scalars.get(name, 0)
        if not error and limit < asked:
            error = f"{name} {format_amount(name, limit)} is less than the requested "
            error += format_amount(name, asked)
    text = f"limits of task {description.task_id}: {error}"
    return Refused(Reason.BAD_RESOURCES, text) if error else None


def _check_replaces(description: TaskDescription) -> Refused | None:
    if not description.replaces or not (error := check_id(description.replaces)):
        return None
    text = f"task {description.task_id} replaces {description.replaces[:140]!r}: {error}"
    return Refused(Reason.BAD_ID, text)


def check_execution(description: TaskDescription) -> Refused | None:
    """Validate the executor settings, and refuse fields that a task in an executor cannot have."""
    execution = description.execution
    error = ""
    if len(execution.data) > DATA_BYTES_MAX:
        error = f"it has {len(execution.data)} bytes of data, at most {DATA_BYTES_MAX} are allowed"
    elif execution.executor and (id_error := check_id(execution.executor)):
        error = f"invalid executor {execution.executor[:140]!r}: {id_error}"
    elif execution.executor:
        given = {
            "command": description.command,
            "user": description.user,
            "files to fetch": description.uris,
            "volumes": description.volumes,
            "container": description.container != Container(),
            "group": description.group != Group(),
            "executor flag": execution.is_executor,
            "command check": any(each.kind is CheckKind.COMMAND for each in description.checks),
        }
        if names := [name for name, value in given.items() if value]:
            error = f"it runs in executor {execution.executor} and cannot have its own {names[0]}"
    if not error:
        return None
    return Refused(Reason.BAD_DESCRIPTION, f"task {description.task_id}: {error}")
