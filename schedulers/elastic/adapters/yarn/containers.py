"""Find the containers that scaling must spare, and choose among the others."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from schedulers.elastic.adapters.yarn.rest import Amounts, Application, Container, YarnApi

CRITICAL_TAG = "critical"  # All containers of an application with this tag are critical.


@dataclass(slots=True)
class Protected:
    """The ApplicationMasters, and the other containers of critical applications."""

    masters: list[Container] = field(default_factory=list)
    critical: list[Container] = field(default_factory=list)

    def on(self, node_id: str) -> tuple[list[Container], list[Container]]:
        """Return the ApplicationMasters and the critical containers of one node."""
        return (
            [each for each in self.masters if each.assigned_node_id == node_id],
            [each for each in self.critical if each.assigned_node_id == node_id],
        )


class ContainerFinder:
    """Lists containers through the ResourceManager, which takes two requests per application."""

    def __init__(self) -> None:
        # The ApplicationMasters of the running applications, by the URL of their logs. An ordinary
        # application's containers are therefore listed only once for each attempt.
        self._masters: dict[str, Container] = {}

    async def protected(self, api: YarnApi, applications: Sequence[Application]) -> Protected:
        """Return the protected containers of these applications."""
        found, masters = Protected(), {}
        for application in applications:
            key, is_critical = application.am_container_logs, _is_critical(application)
            master = self._masters.get(key)
            if is_critical or (key and master is None):
                master, others = await _list_containers(api, application)
                found.critical += others if is_critical else []
            if master is not None:
                found.masters.append(master)
                if key:
                    masters[key] = master
        self._masters = masters
        return found

    async def unprotected(
        self, api: YarnApi, applications: Sequence[Application], node_id: str
    ) -> list[Container]:
        """Return the containers on a node that are neither ApplicationMasters nor critical."""
        found: list[Container] = []
        for application in applications:
            if not _is_critical(application):
                _, others = await _list_containers(api, application)
                found += (each for each in others if each.assigned_node_id == node_id)
        return found


def choose_victims(
    candidates: Sequence[Container], used: Amounts, capacity: Amounts
) -> list[Container]:
    """Return the newest containers whose end brings `used` down to `capacity`."""
    memory, vcores = used.memory - capacity.memory, used.v_cores - capacity.v_cores
    victims = []
    for each in sorted(candidates, key=lambda each: each.started_time, reverse=True):
        if memory <= 0 and vcores <= 0:
            break
        victims.append(each)
        memory, vcores = memory - each.memory, vcores - each.v_cores
    return victims


def _is_critical(application: Application) -> bool:
    return CRITICAL_TAG in application.application_tags.lower().split(",")


async def _list_containers(
    api: YarnApi, application: Application
) -> tuple[Container | None, list[Container]]:
    """Return the ApplicationMaster's container, if there is one, and the other containers."""
    attempt = await api.last_attempt(application.id)
    if attempt is None:
        return None, []
    containers = await api.containers(application.id, attempt)
    master = next((each for each in containers if each.container_id == attempt.container_id), None)
    return master, [each for each in containers if each is not master]
