"""Read an app definition: apply partial updates, fill in defaults and convert older spellings."""

from msgspec.structs import replace

from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App, PortDefinition
from schedulers.services.definitions.common import (
    Artifact,
    Network,
    default_unreachable,
    default_upgrade,
)
from schedulers.services.definitions.decoding import Json, convert, fields_of, to_json
from schedulers.services.definitions.short_names import expand_app
from schedulers.services.errors import Invalid

# Responses have these fields, and clients send them back with an edited definition.
READ_ONLY = (
    *("version", "versionInfo", "deployments", "tasks", "taskStats", "lastTaskFailure"),
    *("tasksRunning", "tasksStaged", "tasksHealthy", "tasksUnhealthy", "readinessCheckResults"),
)
OBSOLETE = ("taskRateLimit",)  # Marathon replaced it with the back-off fields, and ignores it.
# A partial update that sets the key drops the value, which says the same thing in another way.
_REPLACES = {"cmd": "args", "args": "cmd", "ports": "portDefinitions", "uris": "fetch"}


def read_app(document: object, base: str = ids.ROOT, current: App | None = None) -> App:
    """Return the canonical form of an app in the group `base`. Raises: Invalid.

    With `current`, the document is a partial update, which replaces top-level fields.
    """
    given = fields_of(document, READ_ONLY + OBSOLETE)
    fields = expand_app(given)
    if current is not None and "image" in given and "container" not in given:
        fields["container"] = _with_image(to_json(current).get("container", {}), given["image"])
    app = convert(fields if current is None else _merge(to_json(current), fields), App)
    app_id = ids.resolve_service(app.id, base)
    dependencies = (
        ids.resolve(each, ids.parent(app_id), f"/dependencies({index})")
        for index, each in enumerate(app.dependencies)
    )
    if app.uris and app.fetch and app.uris != tuple(each.uri for each in app.fetch):
        raise Invalid("/uris", "set either uris or fetch, not both")
    app = replace(
        app,
        id=app_id,
        args=app.args or None,
        store_urls=app.store_urls or None,
        dependencies=tuple(dict.fromkeys(dependencies)),
        fetch=app.fetch or tuple(map(Artifact, app.uris or ())),
        uris=None,
        upgrade_strategy=app.upgrade_strategy or default_upgrade(has_volumes=app.has_volumes),
        unreachable_strategy=app.unreachable_strategy
        or default_unreachable(has_volumes=app.has_volumes),
    )
    return _with_ports(_with_network(app))


def _with_image(container: Json, image: object) -> Json:
    """Return the container with another image, so that it keeps its volumes and ports."""
    return container | {"docker": container.get("docker", {}) | {"image": image}}


def _merge(current: Json, update: Json) -> Json:
    for key, replaced in _REPLACES.items():
        if update.get(key):
            current.pop(replaced, None)
    container = update.get("container")
    docker = container.get("docker") if isinstance(container, dict) else None
    if isinstance(docker, dict) and docker.get("network"):
        del current["networks"]
    if isinstance(container, dict) and any(
        isinstance(part, dict) and part.get("portMappings") for part in (container, docker)
    ):
        current.pop("portDefinitions", None)
    return current | update


def _with_network(app: App) -> App:
    container, networks = app.container, app.networks
    if container is not None and (docker := container.docker) is not None:
        if docker.network in ("USER", "NONE"):
            reason = f"the network {docker.network} is not supported; use HOST or BRIDGE"
            raise Invalid("/container/docker/network", reason)
        if docker.network is not None:
            named = Network("host" if docker.network == "HOST" else "container/bridge")
            if any(each.mode != named.mode for each in networks):
                raise Invalid("/container/docker/network", "it contradicts networks; remove it")
            networks = networks or (named,)
        if docker.port_mappings and container.port_mappings:
            raise Invalid("/container/docker/portMappings", "container.portMappings is set too")
        container = replace(
            container,
            docker=replace(docker, network=None, port_mappings=None),
            port_mappings=container.port_mappings or docker.port_mappings or None,
        )
    return replace(app, container=container, networks=networks or (Network("host"),))


def _with_ports(app: App) -> App:
    definitions = app.port_definitions
    if app.ports and definitions and app.ports != tuple(each.port for each in definitions):
        raise Invalid("/ports", "set either ports or portDefinitions, not both")
    if app.ports is not None and not definitions:
        definitions = tuple(map(PortDefinition, app.ports))
    if app.networks[0].mode == "host":
        if app.port_mappings:
            reason = 'port mappings need "networks": [{"mode": "container/bridge"}]'
            raise Invalid("/container/portMappings", reason)
        default = (PortDefinition(name="default"),)
        return replace(
            app, ports=None, port_definitions=default if definitions is None else definitions
        )
    # Marathon before 1.5 repeats the mappings' service ports as port definitions. Its
    # definitions also often have `"ports": [0]`, which has no effect with port mappings.
    is_placeholder = definitions == (PortDefinition(),) and app.port_mappings
    if definitions and len(definitions) != len(app.port_mappings) and not is_placeholder:
        raise Invalid("/portDefinitions", "with a bridge network, use container.portMappings")
    return replace(app, ports=None, port_definitions=None)
