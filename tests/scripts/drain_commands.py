"""Verbs of the scripts' language about agents that are to be empty, or given up."""

from master.core.agents.drain import ActivateAgent, DeactivateAgent, DeclareGone, DrainAgent
from master.core.agents.failure_guard import LiftGuard
from master.core.agents.maintenance import EndWindow, ScheduleWindow
from master.core.machine import Command
from protocol.model.ids import AgentId
from tests.scripts.parsing import Options, duration
from tests.unit.master.leader import Leader


class Duties:
    """Mixed into the script; it hands commands to `submit`."""

    leader: Leader

    def submit(self, command: Command) -> None:
        raise NotImplementedError

    def do_deactivate(self, words: list[str], options: Options) -> None:
        """deactivate AGENT [force]"""
        self.submit(DeactivateAgent(AgentId(words[0]), "op", "force" in words))

    def do_activate(self, words: list[str], options: Options) -> None:
        """activate AGENT"""
        self.submit(ActivateAgent(AgentId(words[0]), "op"))

    def do_drain(self, words: list[str], options: Options) -> None:
        """drain AGENT [grace=…] [deadline=…] [gone] [force]"""
        grace_ns, deadline_ns = (duration(options.get(key, "0s")) for key in ("grace", "deadline"))
        self.submit(
            DrainAgent(
                agent_id=AgentId(words[0]),
                by="op",
                grace_ns=grace_ns,
                deadline_ns=deadline_ns,
                marks_gone="gone" in words,
                is_forced="force" in words,
            )
        )

    def do_gone(self, words: list[str], options: Options) -> None:
        """gone AGENT [force]"""
        self.submit(DeclareGone(AgentId(words[0]), "op", "force" in words))

    def do_lift(self, words: list[str], options: Options) -> None:
        """lift DURATION: of the guard against giving many agents up at once"""
        self.submit(LiftGuard("op", duration(words[0])))

    def do_window(self, words: list[str], options: Options) -> None:
        """window NAME AGENT… start=… [end=…] [grace=…] [force]: the times from now"""
        start_ns = self.leader.now_ns + duration(options["start"])
        end_ns = self.leader.now_ns + duration(options["end"]) if "end" in options else 0
        grace_ns = duration(options.get("grace", "0s"))
        agents = tuple(word for word in words[1:] if word != "force")
        self.submit(
            ScheduleWindow(
                name=words[0],
                agents=agents,
                start_ns=start_ns,
                end_ns=end_ns,
                grace_ns=grace_ns,
                by="op",
                is_forced="force" in words,
            )
        )

    def do_end_window(self, words: list[str], options: Options) -> None:
        """end_window NAME"""
        self.submit(EndWindow(words[0], "op"))
