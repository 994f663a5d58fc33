"""The adapter that starts YARN's daemons, reads its demand, and resizes and drains its nodes."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress

import httpx

from schedulers.elastic.adapters.adapter import (
    Adapter,
    AdapterError,
    Endpoint,
    Node,
    NodeReport,
    Observation,
    Pending,
    Program,
)
from schedulers.elastic.adapters.yarn import configuration
from schedulers.elastic.adapters.yarn.containers import ContainerFinder, choose_victims
from schedulers.elastic.adapters.yarn.launch import daemon_program
from schedulers.elastic.adapters.yarn.rest import (
    Amounts,
    Application,
    NodeManager,
    YarnApi,
    as_list,
)
from schedulers.elastic.adapters.yarn.settings import RESOURCE_MANAGER_PORTS, YarnSettings
from schedulers.elastic.sizes import Size

RESOURCE_MANAGER = "org.apache.hadoop.yarn.server.resourcemanager.ResourceManager"
NODE_MANAGER = "org.apache.hadoop.yarn.server.nodemanager.NodeManager"
JOB_HISTORY_SERVER = "org.apache.hadoop.mapreduce.v2.hs.JobHistoryServer"


class YarnAdapter(Adapter[YarnSettings]):
    """Runs one YARN cluster. A node's containers are child processes of its NodeManager's task."""

    settings_type = YarnSettings
    can_resize = True
    is_one_per_agent = True

    def __init__(
        self, cluster: str, home: str, settings: YarnSettings, http: httpx.AsyncClient
    ) -> None:
        super().__init__(cluster, home, settings, http)
        self._finder = ContainerFinder()
        self._ids: dict[str, str] = {}  # YARN's id of each node, by name.

    def head_program(self) -> Program:
        settings, size = self.settings, self.settings.resource_manager.size
        properties = configuration.resource_manager_properties(settings, self.max_capacity)
        ports = RESOURCE_MANAGER_PORTS
        return daemon_program(
            RESOURCE_MANAGER, self.home, settings, size, properties, ports, settings.ports
        )

    def service_programs(self) -> Mapping[str, Program]:
        properties = configuration.job_history_properties(self.settings, self.head)
        size, ports = self.settings.job_history.size, ("web", "rpc", "admin")
        return {
            "jobhistory": daemon_program(
                JOB_HISTORY_SERVER, self.home, self.settings, size, properties, ports
            )
        }

    def node_overhead(self) -> Size:
        return self.settings.node_manager.size

    def node_program(self, node: Node) -> Program:
        properties = configuration.node_manager_properties(self.settings, self._head, node)
        size, ports = self.node_overhead(), ("web", "rpc", "localizer", "shuffle")
        return daemon_program(NODE_MANAGER, self.home, self.settings, size, properties, ports)

    def addresses(self) -> Mapping[str, str]:
        head = self._head
        return {"resourcemanager": f"{head.host}:{head.ports['client']}", "web": head.url("web")}

    def client_files(self) -> Mapping[str, str]:
        return configuration.client_files(self.settings, self._head)

    async def observe(self, nodes: Sequence[Node]) -> Observation:
        applications = await self._api.applications()
        joined = await self._find(nodes)
        protected = await self._finder.protected(self._api, applications)

        async def report(node: Node, found: NodeManager) -> tuple[str, NodeReport]:
            masters, critical = protected.on(found.id)
            vcores = sum(each.v_cores for each in masters + critical)
            # YARN rounds CPUs down to whole virtual cores. That is no reason to resize again.
            is_current = found.total_resource == self._amounts(node.capacity)
            return node.name, NodeReport(
                capacity=node.capacity if is_current else self._size(found.total_resource),
                used=self._size(found.used_resource),
                containers=found.num_containers,
                masters=len(masters),
                critical=len(critical),
                protected=self.settings.size(
                    vcores, sum(each.memory for each in masters + critical)
                ),
                holds_data=await self._holds_data(node, found, applications),
            )

        reports = await asyncio.gather(*(report(node, found) for node, found in joined))
        return Observation(dict(reports), self._pending(applications))

    async def resize(self, node: Node, capacity: Size, *, is_urgent: bool) -> None:
        for _, found in await self._find([node]):
            await self._set_capacity(found, self._amounts(capacity), is_urgent=is_urgent)

    async def drain(self, node: Node) -> bool:
        for _, found in await self._find([node]):
            if found.total_resource != Amounts():
                await self._api.set_capacity(found.id, Amounts(), evicts=False)
                return False  # The scheduler may have placed a container since the listing.
            if found.num_containers:
                return False
            return not await self._holds_data(node, found, await self._api.applications())
        return True

    async def unregister(self, node: Node) -> None:
        self._ids.pop(node.name, None)  # A NodeManager unregisters itself when it is terminated.

    @property
    def _head(self) -> Endpoint:
        if self.head is None:
            raise AdapterError("the ResourceManager is not running")
        return self.head

    @property
    def _api(self) -> YarnApi:
        return YarnApi(self.http, self._head.url("web"))

    async def _find(self, nodes: Sequence[Node]) -> list[tuple[Node, NodeManager]]:
        """Return those of the nodes that have registered, with the ResourceManager's record."""
        await asyncio.gather(
            *(self._identify(node) for node in nodes if node.name not in self._ids)
        )
        by_id = {self._ids[node.name]: node for node in nodes if node.name in self._ids}
        return [(by_id[found.id], found) for found in await self._api.nodes() if found.id in by_id]

    async def _identify(self, node: Node) -> None:
        """Ask a NodeManager for its id, which has a host name that only its own resolver knows."""
        if node.endpoint is not None:
            with suppress(AdapterError, httpx.HTTPError):  # The NodeManager is still starting.
                self._ids[node.name] = await self._api.node_id(node.endpoint.url("web"))

    async def _set_capacity(self, found: NodeManager, target: Amounts, *, is_urgent: bool) -> None:
        api, used = self._api, found.used_resource
        if not is_urgent or (used.memory <= target.memory and used.v_cores <= target.v_cores):
            await api.set_capacity(found.id, target, evicts=False)
            return
        applications = await api.applications()
        _, critical = (await self._finder.protected(api, applications)).on(found.id)
        if critical:
            # YARN's own preemption spares ApplicationMasters, but not critical containers.
            await api.set_capacity(found.id, target, evicts=False)
            candidates = await self._finder.unprotected(api, applications, found.id)
            for each in choose_victims(candidates, used, target):
                await api.kill_container(each.container_id)
            return
        if found.total_resource == target:  # YARN ignores an update that changes no amount.
            larger = Amounts(target.memory + 1, target.v_cores)
            await api.set_capacity(found.id, larger, evicts=False)
        await api.set_capacity(found.id, target, evicts=True)

    async def _holds_data(
        self, node: Node, found: NodeManager, applications: Sequence[Application]
    ) -> bool:
        """Return whether a running application may still fetch map outputs from the node."""
        if found.num_containers:
            return True
        if not applications or node.endpoint is None:
            return False
        try:
            known = await self._api.node_applications(node.endpoint.url("web"))
        except (AdapterError, httpx.HTTPError):
            return True  # One slow NodeManager must not stop the scaling of the others.
        return any(each.id in known for each in applications)

    def _pending(self, applications: Sequence[Application]) -> list[Pending]:
        return [
            Pending(self._size(request.capability), request.num_containers)
            for application in applications
            for request in as_list(application.resource_requests)
            if request.resource_name == "*" and request.num_containers > 0
        ]

    def _amounts(self, size: Size) -> Amounts:
        return Amounts(size.mem_mib, self.settings.vcores(size))

    def _size(self, amounts: Amounts) -> Size:
        return self.settings.size(amounts.v_cores, amounts.memory)
