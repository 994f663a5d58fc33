"""The agents' side of the model: it plays the tasks, and checks their roles and their volumes."""

import math

from protocol.messages.values import TaskReason
from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import TAG, Launch, Workload

AGENTS = 4


class Agents:
    """Observes launches, kills and volumes, and never asks a scheduler."""

    def __init__(self, cluster, trace):
        self.workloads = []  # By number, each with its model. Refused workloads are included.
        self._launches = {}  # by task
        self.plain_drain = ""  # The host whose drain waits for replacements, if there is one.
        self._cluster, self._trace = cluster, trace
        self._volumes: dict[tuple[str, str, int], Workload] = {}  # by host, id and number
        cluster.on_launch, cluster.on_kill = self._launched, self._killed
        for number in range(1, AGENTS + 1):
            cluster.add_agent(attributes={"name": f"a{number}"})

    def volumes_of(self, workload):
        """Return the volumes that a workload's tasks have mounted, and that still exist."""
        return [key for key, owner in self._volumes.items() if owner is workload]

    async def reboot(self, host, down_s):
        recent = self._cluster.now() - 1  # A task that has just ended may not have reported that.
        launches = [
            each
            for task, each in self._launches.items()
            if task.agent.name == host and (task.ended_at or math.inf) > recent
        ]
        for each in launches:
            each.hidden_until = math.inf
            kind = self.workloads[each.workload_number][0].kind
            self._trace.counts[f"{kind} task killed: reboot"] += each.task.is_running
        await self._cluster.reboot(host, down_s)
        for each in launches:
            each.hidden_until = self._cluster.now()
        self._trace.note(f"{host} is back")

    def check_volumes(self):
        agents = {each.name: each for each in self._cluster.agents}
        for (host, name, number), owner in list(self._volumes.items()):
            volume = agents[host].volumes.get(name)
            if volume is None or volume.number != number:
                del self._volumes[host, name, number]
                self._trace.counts["volume deleted"] += 1
                if not owner.may_lose_volumes:
                    self._trace.report(Rule.VOLUME, f"{owner} lost its volume {name} on {host}")

    def _launched(self, task):
        description = task.description
        texts = (*description.command, *(each.value for each in description.environment))
        if not (tag := next(filter(None, map(TAG.search, texts)), None)):
            return  # The placeholder of a stateful set's member runs until it is killed.
        model, workload = self.workloads[int(tag[1])]
        launch = self._launches[task] = Launch(
            task, workload.number, workload.versions[int(tag[2])]
        )
        workload.launches.append(launch)
        self._trace.counts[f"{model.kind} task launched"] += 1
        if task.role.partition("/")[0] != workload.role:  # Aurora adds a tier to the role.
            detail = f"{workload} belongs to {workload.role}, but a task runs in {task.role}"
            self._trace.report(Rule.ROLE, detail)
        for mount in description.volumes:
            self._mounted(task.agent, mount.volume, workload)
        self._play(launch)

    def _mounted(self, agent, name, workload):
        if name not in agent.volumes:
            self._trace.report(Rule.VOLUME, f"{workload} mounts the missing volume {name}")
            return
        owner = self._volumes.setdefault((agent.name, name, agent.volumes[name].number), workload)
        if owner is not workload:
            self._trace.report(Rule.ROLE, f"{workload} mounts the volume {name} of {owner}")

    def _play(self, launch):
        task, version = launch.task, launch.version

        def become_ready():
            if task.is_running:
                launch.ready_at = self._cluster.now()
                task.pass_checks()

        actions = {"serve": become_ready, "work": task.exit, "crash": lambda: task.exit(1)}
        if version.behaviour in actions:
            task.after(version.duration_s, actions[version.behaviour])

    def _killed(self, task):
        if (launch := self._launches.get(task)) is None:
            return
        model, workload = self.workloads[launch.workload_number]
        reason = task.kill_reason.name.lower()
        self._trace.counts[f"{model.kind} task killed: {reason}"] += 1
        self._trace.note(f"  {task.agent.name} kills {task.task_id}: {reason}")
        if workload.is_removed or workload.is_uncertain:
            return
        if task.kill_reason == TaskReason.KILLED_BY_FRAMEWORK:
            model.check_kill(workload, launch)
        elif task.kill_reason == TaskReason.AGENT_DRAINING and task.agent.name == self.plain_drain:
            model.check_drain(workload, launch)
