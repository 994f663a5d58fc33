"""The actions and checks that all kinds of workloads share."""

from abc import ABC, abstractmethod

from tests.simulation.schedulers.trace import Rule
from tests.simulation.schedulers.workloads import Workload

LIVE_MAX = 4  # workloads of one kind, so that all of them fit on the agents
PADDINGS = (24_000, 6_000, 1_500)  # characters; smaller workloads fill the remaining room
FILLERS_MAX = 60  # of one size; they exceed the store's capacity several times


class Model(ABC):
    """One kind of workload. An action returns whether the scheduler acknowledged a change."""

    kind: str
    workload_type = Workload
    reuses_names = True

    def __init__(self, world, api):
        self.world, self.api, self.trace, self.rng = world, api, world.trace, world.rng
        self.workloads = []  # Those whose creation was acknowledged.
        self.actions = {"create": self.create, "remove": self.remove_any}

    @abstractmethod
    async def send_creation(self, workload):
        """Choose the new workload's definition, send it, and return whether it was accepted."""

    @abstractmethod
    async def send_removal(self, workload):
        """Ask for the workload's removal, and return the response."""

    @abstractmethod
    async def list_roles(self):
        """Return the role of each workload that the scheduler lists, by name."""

    @abstractmethod
    async def explain_unfinished(self, workload):
        """Return the acknowledged work that is still outstanding, or ""."""

    async def repair(self, workload):
        """Replace a bad version, as its owner would. Return False if that must be tried again."""
        return True

    def check_kill(self, workload, launch):
        """Judge a kill that the scheduler has requested."""
        return

    def check_drain(self, workload, launch):
        """Judge a kill by a drain that has no deadline of its own."""
        return

    def may_be_unlisted(self, workload):
        return False

    @property
    def live(self):
        return [each for each in self.workloads if not each.is_removed and not each.is_uncertain]

    def choose(self, condition=lambda workload: True):
        """Return a live workload that is not a filler, or None."""
        found = [each for each in self.live if not each.padding and condition(each)]
        return self.rng.choice(found) if found else None

    async def send(self, workload, text, method, path, body=None):
        """Send a change, and return the response."""
        response = await self.api.send(method, path, body)
        cause = "" if response.is_success else f" {response.text[:200]}"
        self.trace.note(f"{self.kind}: {text} {workload}: {response.status_code}{cause}")
        if response.status_code == 503:
            workload.is_uncertain = True
            self.trace.counts["result unknown"] += 1
        return response

    async def change(self, *arguments):
        """Send a change, and return whether it was acknowledged."""
        return (await self.send(*arguments)).is_success

    async def create(self):
        is_crowded = sum(not each.padding for each in self.live) >= LIVE_MAX
        return not is_crowded and await self.create_in(self.rng.choice(self.world.operator.roles))

    async def create_in(self, role, padding=""):
        everything = self.world.agents.workloads
        names_role = role != self.world.operator.roles[0] or self.rng.random() < 0.2
        workload = self.workload_type(len(everything), self._new_name(), role, names_role, padding)
        everything.append((self, workload))
        is_created = await self.send_creation(workload)
        if is_created or workload.is_uncertain:
            self.workloads.append(workload)
        return is_created

    async def remove_any(self):
        return (workload := self.choose()) is not None and await self.remove(workload)

    async def remove(self, workload):
        workload.is_removed = workload.may_lose_volumes = True  # Kills can precede the response.
        response = await self.send_removal(workload)
        is_gone = response.status_code == 404 and self.may_be_unlisted(workload)
        if not (response.is_success or is_gone or workload.is_uncertain):
            rule = Rule.WORK if response.status_code == 404 else Rule.ROOM
            self.trace.require(False, rule, f"{workload} cannot be removed: {response.text}")
        return response.is_success

    async def fill(self):
        """Create large workloads in one role until the scheduler refuses them."""
        role, created = self.rng.choice(self.world.operator.roles), 0
        for size in PADDINGS:
            for _ in range(FILLERS_MAX):
                if not await self.create_in(role, self.rng.randbytes(size // 2).hex()):
                    break
                created += 1
            else:
                self.trace.require(False, Rule.ROOM, f"{self.api.name} accepts work without limit")
        return created > 0

    async def free(self):
        fillers = [each for each in self.live if each.padding]
        for each in fillers:
            await self.remove(each)
        return bool(fillers)

    async def audit(self):
        """Check that the scheduler lists each live workload in the role of its creation."""
        roles = await self.list_roles()
        for each in self.live:
            if each.name in roles or not self.may_be_unlisted(each):
                self.trace.require(each.name in roles, Rule.WORK, f"{each} is no longer listed")
                detail = f"{each} belongs to {each.role}, but is listed in {roles[each.name]}"
                self.trace.require(roles[each.name] == each.role, Rule.ROLE, detail)

    async def list_unfinished(self):
        """Return a sentence for each workload that has not reached its acknowledged state."""
        found = []
        for each in self.workloads:
            if each.is_uncertain:
                continue
            if each.is_removed:
                problem = "it was removed, but its tasks run" if each.running else ""
            else:
                problem = await self.explain_unfinished(each)
            found += [f"{each}: {problem}"] if problem else []
        return found

    def require_minimum(self, workload, killed, minimum):
        """Report the kill of a ready task that leaves fewer than `minimum` ready tasks.

        The scheduler decided on older information. A task that has become ready since then may be
        killed, and a task that the cluster has stopped since then still counts as ready.
        """
        decided_at = self.api.earliest_decision()
        if killed.ready_at > decided_at or minimum <= 0:
            return
        self.trace.counts[f"{self.kind} minimum checked"] += 1
        left = sum(each.is_ready or each.was_lost_since(decided_at) for each in workload.launches)
        if left < minimum:
            detail = f"the kill of {killed.task.task_id} leaves {workload} {left} ready tasks"
            self.trace.report(Rule.MINIMUM, f"{detail}, and its minimum is {minimum}")

    def _new_name(self):
        """Return a new name, or that of a removed workload, which may have been another team's."""
        taken = {e.name for e in self.workloads if not e.is_removed or e.is_uncertain}
        free = [each.name for each in self.workloads if each.name not in taken]
        if free and self.reuses_names and self.rng.random() < 0.5:
            return self.rng.choice(free)
        return f"{self.kind}{len(self.world.agents.workloads)}"
