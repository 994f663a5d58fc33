"""Translate a ContainerInfo into native container options."""

from protocol.messages.values import (
    Console,
    Container,
    HostPath,
    Image,
    Isolation,
    Network,
    ProcessLimit,
    PublishedPort,
)
from protocol.parsing.addresses import PORT_MAX
from quorate.gateway.mesos.translation.values import Message

UNLIMITED = 2**64 - 1
NO_CONTAINER = Container()


def read_container(info: Message, *, has_program: bool) -> Container:
    """Return the container. With `has_program`, the command replaces an image's entry point."""
    if not info:
        return NO_CONTAINER
    docker, linux = info.get("docker", {}), info.get("linux_info", {})
    if docker.get("privileged"):
        raise ValueError("privileged containers are not supported; request single capabilities")
    image = docker.get("image") or _read_image(info.get("mesos", {}).get("image", {}))
    capabilities = linux.get("effective_capabilities") or linux.get("capability_info", {})
    isolation = Isolation(
        capabilities=tuple(capabilities.get("capabilities", ())),
        is_unfiltered=linux.get("seccomp", {}).get("unconfined", False),
        host_paths=tuple(map(_read_host_path, info.get("volumes", ()))),
        process_limits=tuple(map(_read_limit, info.get("rlimit_info", {}).get("rlimits", ()))),
    )
    return Container(
        network=_read_network(info),
        image=Image(image, ignores_entrypoint=bool(image) and has_program),
        isolation=isolation,
        console=Console(has_terminal="tty_info" in info),
    )


def read_entrypoint(info: Message) -> tuple[str, ...]:
    """Return the entry point among Docker's parameters. Labels are ignored, and others refused."""
    entrypoint: tuple[str, ...] = ()
    for parameter in info.get("docker", {}).get("parameters", ()):
        if parameter["key"] == "entrypoint":
            entrypoint = (parameter["value"],)
        elif parameter["key"] != "label":
            raise ValueError(f"the Docker parameter {parameter['key'][:80]!r} is not supported")
    return entrypoint


def read_port(number: int) -> int:
    if not 0 <= number <= PORT_MAX:
        raise ValueError(f"{number} is not a port number")
    return number


def _read_image(image: Message) -> str:
    if "appc" in image:
        raise ValueError("Appc images are not supported; use a Docker or OCI image")
    return str(image.get("docker", {}).get("name", ""))


def _read_network(info: Message) -> Network:
    """Return a bridge network for any named network and for Docker's BRIDGE and USER modes."""
    docker, networks = info.get("docker", {}), info.get("network_infos", ())
    is_own = docker.get("network", "HOST") != "HOST" or any(each.get("name") for each in networks)
    if not is_own:
        return Network()
    published = tuple(
        PublishedPort(
            read_port(mapping.get("container_port", 0)),
            read_port(mapping.get("host_port", 0)),
            mapping.get("protocol", "").lower(),
        )
        for owner in (docker, *networks)
        for mapping in owner.get("port_mappings", ())
    )
    return Network(is_own=True, published=published)


def _read_host_path(volume: Message) -> HostPath:
    path = volume.get("container_path", "")
    source = volume.get("host_path") or volume.get("source", {}).get("host_path", {}).get("path")
    if not source:
        raise ValueError(
            f"the container volume {path[:80]!r} is not supported; "
            "use a host path or a persistent volume"
        )
    return HostPath(source.rstrip("/"), path.rstrip("/"), volume.get("mode") == "RO")


def _read_limit(limit: Message) -> ProcessLimit:
    name = limit.get("type", "").removeprefix("RLMT_")
    return ProcessLimit(name, limit.get("soft", UNLIMITED), limit.get("hard", UNLIMITED))
