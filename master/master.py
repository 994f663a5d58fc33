"""Assembles a master from its log, apply loop, server and per-role message handlers."""

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, get_args

from master.config import MasterConfig
from master.core.acl.guard import authorize_space
from master.core.acl.rights import file_principals
from master.core.agents.failure_guard import view_guard
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, log_time_of
from master.core.views.explain_framework import explain
from master.history.handler import PlanningHandler
from master.history.recorder import HistoryRecorder
from master.key_ring import KeyRing
from master.metrics_hooks import MasterHooks, NullMasterHooks
from master.offer_pacer import OfferPacer
from master.rpc.access_control import AccessControl
from master.rpc.effects import EffectSender
from master.rpc.filtered_replay import FilteredReplay
from master.rpc.grants import GrantSigner
from master.rpc.handlers import AgentReceiver, FrameworkReceiver
from master.rpc.operator_access import AccessRequest, AccessRequests
from master.rpc.operator_handlers import AsOf, OperatorReceiver, QueryHandlers
from master.rpc.operator_log import FilteredCopier, GuardedLogRequests
from master.rpc.secrets import SecretService
from master.rpc.sessions import Sessions
from master.rpc.uploads import UploadService
from master.state_machine import MasterStateMachine
from protocol.credentials import Credentials, load_credentials
from protocol.errors import QuorateError
from protocol.messages.link import Leader, LinkRole
from protocol.messages.operator import DiagnosticCheck, ReplayState, ShowSecretsKeys, UploadContent
from protocol.security.bootstrap import load_bootstrap
from protocol.security.handshake import LinkIdentity
from protocol.support.version import program_version
from protocol.transport.server import Server
from rlog.admin.handlers import LogRequestHandler, list_members
from rlog.admin.log_stream import LogCopier
from rlog.admin.membership import MembershipManager
from rlog.apply.loop import ApplyLoop
from rlog.replicated_log import ReplicatedLog
from rlog.server.kv_handlers import SpaceReceiver
from rlog.server.serving import ServedMember
from rlog.snapshots.dump import Dumper
from rlog.storage.writer import LogWriter

VERSION = program_version()
STANDBY_FACTOR = 15  # Agents send a follower this many times fewer heartbeats than the leader.


class Master(ServedMember[State]):
    """A member of the replicated log that, as leader, serves agents, frameworks and operators."""

    def __init__(
        self,
        config: MasterConfig,
        clock_ns: Callable[[], int],
        rng: random.Random,
        hooks: MasterHooks | None = None,
        dumper: Dumper | None = None,
        writer: LogWriter | None = None,
        *,
        history: HistoryRecorder | None = None,
    ) -> None:
        """Build the master. The optional arguments replace the metrics hooks, the snapshot writer
        (by default snapshots are written inline) and the log writer. `history` records tasks.

        Raises: CredentialsError or ConfigError for unusable credentials or bootstrap file.
        """
        hooks = hooks or NullMasterHooks()
        self._config = config
        credentials = config.secure(
            Credentials.insecure() if config.insecure else load_credentials(config.credentials)
        )
        principal = config.principal or credentials.principal_for(LinkRole.REPLICA)
        self._sessions = Sessions()
        self._sender = EffectSender(self._sessions, hooks)
        log_config = config.log
        self._log = ReplicatedLog(
            log_config,
            LinkIdentity(LinkRole.REPLICA, config.name, principal, credentials, config.cluster),
            rng,
            hooks,
            dumper,
            writer,
        )
        membership = MembershipManager(log_config, self._log)
        settings = self.settings = _settings(config, credentials)
        file = settings.file_principals
        bootstrap = load_bootstrap(config.bootstrap) if config.bootstrap else None
        machine = MasterStateMachine(
            settings,
            lambda: self._log.cluster_id,
            self._log.slowest,
            clock_ns,
            bootstrap,
            sets_up=True,
            make_tick=OfferPacer(settings.pass_agents_max, self._is_backlogged).make_tick,
        )
        self._loop = ApplyLoop(machine, self._log, self._sender.perform, clock_ns, hooks)
        self._history = history
        if history is not None:
            self._loop.observe(history)
        submit, query, respond = (
            self._loop.submit,
            self._loop.query,
            self._sender.send_kv_response,
        )
        self._spaces = SpaceReceiver(
            submit,
            query,
            respond,
            config.requests_per_s_max,
            config.operations_per_s_max,
            authorize_read=lambda state, principal: authorize_space(state, principal, file),
        )
        self._sender.on_touched = self._spaces.touched
        log_admin = self.log_requests = LogRequestHandler(
            partial(list_members, self._log, membership, VERSION),
            membership.begin,
            FilteredCopier(
                LogCopier(self._log, config.cluster, clock_ns),
                machine,
                lambda: self.state,
                credentials,
            ),
        )
        self._access = AccessControl(self._loop, self._log, credentials, bootstrap, clock_ns)
        self._signer = GrantSigner(self._sessions)
        guarded_log = GuardedLogRequests(log_admin, lambda: self.state, submit, credentials)
        self._key_ring = KeyRing(config.secrets_key, config.name)
        self._secrets = SecretService(self._key_ring, lambda: self.state, query, file)
        answers = self._answers(settings, clock_ns, machine)
        operators = OperatorReceiver(submit, query, guarded_log, answers, hooks)
        checks = AccessRequests(submit, query, self._signer, file, clock_ns)
        operators.route(get_args(AccessRequest), checks.answer)
        operators.route((ShowSecretsKeys,), self._secrets.show_keys)
        self._replay = FilteredReplay(self._log, lambda: self.state, file, dumper)
        operators.route((ReplayState,), self._replay.answer)
        agents = AgentReceiver(submit, self._sessions, self._sender, hooks, self._signer)
        agents.on_fetch_secret = lambda peer, agent, request: self._secrets.fetch(
            peer, agent, request, self._loop.epoch
        )
        uploads = UploadService(submit, lambda: self.state)
        operators.route((UploadContent,), uploads.store)
        agents.on_fetch_content = lambda peer, agent, request: uploads.fetch(
            peer, agent, request, self._loop.epoch
        )
        self._server = Server(
            config.server(credentials),
            {
                LinkRole.AGENT: agents,
                LinkRole.FRAMEWORK: FrameworkReceiver(
                    submit, self._sessions, self._sender, self._spaces, hooks
                ),
                LinkRole.OPERATOR: operators,
                LinkRole.REPLICA: self._log.receiver,
            },
            self._log.admit,
            directory=self._access.directory,
        )

    async def stop(self) -> None:
        await super().stop()
        if self._history is not None:
            await self._history.stop()
        self._access.stop()
        self._replay.stop()

    def diagnose(self) -> Iterable[DiagnosticCheck]:
        """Return this master's own checks for `quorate doctor`."""
        return self._key_ring.diagnose(self.state.secrets)

    def _is_backlogged(self) -> bool:
        return self._server.is_backlogged or self._loop.is_backlogged

    def _committed(self) -> None:
        super()._committed()
        self._access.committed(self._server)
        self._sender.flush()  # This comes after the check above has closed revoked connections.
        self._server.flush()

    def _answers(
        self, settings: Settings, clock_ns: Callable[[], int], machine: MasterStateMachine
    ) -> QueryHandlers:
        """Return the callbacks for operator queries that need more than the state."""

        def now_ns(state: State) -> int:
            return log_time_of(state, clock_ns())

        def leader_now_ns() -> int | None:
            return now_ns(self.state) if self.is_leading else None

        planning = PlanningHandler(
            self._config.name, settings, self._history, self._loop.query, leader_now_ns
        )
        return QueryHandlers(
            planning=planning.answer,
            local_read=self._local_read,
            as_of=lambda: AsOf(self._log.name, self._log.applied, self.state.now_ns),
            explain=lambda state, question: explain(settings, state, question, now_ns(state)),
            plan=machine.dry_run,
            guard=lambda state: view_guard(state, settings, now_ns(state)),
            now_ns=clock_ns,
            excludes=settings.fairness_excludes,
            file=settings.file_principals,
            on_user_removed=lambda name: self._signer.revoke(name, self._loop.epoch),
            applied=lambda: self.state,
            secret_command=self._secrets.command_of,
        )

    def _local_read(
        self,
        view: Callable[[State], Sequence[Any]],
        done: Callable[[Sequence[Any] | QuorateError], None],
    ) -> None:
        """Run a query on this master's committed state. A leader confirms its leadership first."""
        settled = self._loop.settle()
        if settled is None:
            self._loop.query(view, done)
        else:
            done(view(settled))

    def _build_announcement(self) -> Leader:
        leader = super()._build_announcement()
        factor = 0 if leader.is_me else STANDBY_FACTOR
        return replace(leader, standby_factor=factor, accepts_digest=True)

    def _lead(self, term: int) -> None:
        self._sender.clear_bindings()
        self._sender.begin(term)
        super()._lead(term)
        self._access.lead()

    def _follow(self, leader: str) -> None:
        self._sender.clear_bindings()
        self._spaces.deposed()
        super()._follow(leader)


def _settings(config: MasterConfig, credentials: Credentials) -> Settings:
    return Settings(
        agent_timeout_ns=config.agent_timeout_ns,
        offer_timeout_ns=config.offer_timeout_ns,
        offer_turn_ns=int(config.offer_turn_s * SECOND_NS),
        offer_yield_ns=config.offer_yield_ns,
        hold_ns=int(config.hold_s * SECOND_NS),
        reclaim_grace_ns=config.reclaim_grace_ns,
        sorter=config.sorter,
        fairness_excludes=frozenset(config.fairness_excludes),
        scarce_resources=frozenset(config.scarce_resources),
        absent_milli_max=round(config.absent_fraction_max * 1000),
        removal_interval_ns=60 * SECOND_NS // config.removals_per_min,
        zone_attribute=config.zone_attribute,
        region=config.region,
        spaces=config.space_limits,
        file_principals=file_principals(credentials),
    )
