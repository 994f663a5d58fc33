"""Verbs of the scripts' language about how much roles may have, and how it is offered."""

from itertools import zip_longest

from master.allocator.quota_tracker import Quota
from master.core.agents.busy_ports import ReportBusyPorts
from master.core.agents.host_shutdown import ReportHostShutdown
from master.core.allocation.policies import SetPolicy
from master.core.frameworks.update_roles import SetRoles
from master.core.machine import Command
from master.core.roles.quotas import SetQuota
from master.core.roles.revocable import ReportSlack
from master.core.roles.weights import SetWeight
from master.core.settings import Settings
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.quantities import parse_quantities
from tests.scripts.names import Names
from tests.scripts.parsing import Options, parse_filter, resources_of
from tests.unit.master.leader import Leader


class Shares:
    """Mixed into the script; it hands commands to `submit`."""

    leader: Leader
    names: Names

    def submit(self, command: Command) -> None:
        raise NotImplementedError

    def do_roles(self, words: list[str], options: Options) -> None:
        """roles FRAMEWORK ROLE,… [filters=…|…]: it is in these from now on"""
        filters = tuple(map(parse_filter, filter(None, options.get("filters", "").split("|"))))
        framework_id = FrameworkId(self.names.framework_id(words[0]))
        self.submit(SetRoles(framework_id, tuple(words[1].split(",")), filters))

    def do_weight(self, words: list[str], options: Options) -> None:
        """weight ROLE THOUSANDTHS"""
        self.submit(SetWeight(words[0], int(words[1])))

    def do_quota(self, words: list[str], options: Options) -> None:
        """quota ROLE[+ROLE…] [guarantee=cpus:4;mem:8GiB[+…]] [limit=…] [force]; nothing: none"""
        roles = words[0].split("+")
        guarantees, limits = (options.get(key, "").split("+") for key in ("guarantee", "limit"))
        (role, quota), *others = (
            (role, Quota(parse_quantities(guarantee or ""), parse_quantities(limit or "")))
            for role, guarantee, limit in zip_longest(roles, guarantees, limits)
        )
        is_forced = "force" in words
        self.submit(SetQuota(role, quota.guarantee, quota.limit, is_forced, dict(others)))

    def do_policy(self, words: list[str], options: Options) -> None:
        """policy ROLE [least=cpus:1;mem:1GiB] [sharers=2] [open] [reclaims]; nothing: none"""
        least = parse_quantities(options.get("least", ""))
        sharers = int(options.get("sharers", "1"))
        self.submit(SetPolicy(words[0], least, sharers, "open" in words, "reclaims" in words))

    def do_slack(self, words: list[str], options: Options) -> None:
        """slack AGENT [AMOUNTS]: what it estimates that its tasks hold and do not use"""
        self.submit(ReportSlack(AgentId(words[0]), resources_of(options)))

    def do_shutdown(self, words: list[str], options: Options) -> None:
        """shutdown AGENT: the agent reports that its host is shutting down."""
        self.submit(ReportHostShutdown(AgentId(words[0])))

    def do_busy(self, words: list[str], options: Options) -> None:
        """busy AGENT [PORTS]: the agent reports the ports that other programs hold."""
        self.submit(ReportBusyPorts(AgentId(words[0]), resources_of(options)))

    def do_region(self, words: list[str], options: Options) -> None:
        """region NAME: begin with masters that are there."""
        self.leader = Leader.with_settings(Settings(region=words[0]))

    def do_fairness(self, words: list[str], options: Options) -> None:
        """fairness [random] [excludes=gpus,…]: begin with masters that are set so."""
        excludes = frozenset(filter(None, options.get("excludes", "").split(",")))
        sorter = "random" if "random" in words else "drf"
        self.leader = Leader.with_settings(Settings(sorter=sorter, fairness_excludes=excludes))

    def do_scarce(self, words: list[str], options: Options) -> None:
        """scarce RESOURCE…: begin with masters that are set so."""
        self.leader = Leader.with_settings(Settings(scarce_resources=frozenset(words)))
