"""Real masters with authentication in virtual time, and raw clients for every connection role."""

import asyncio
import os
import random
import tempfile
from dataclasses import replace
from pathlib import Path

from master.config import MasterConfig
from master.master import Master
from protocol.codecs import agent, framework, operator
from protocol.credentials import Credential, Credentials
from protocol.errors import Denied
from protocol.messages import agent as agent_wire
from protocol.messages import framework as calls
from protocol.messages import operator as wire
from protocol.messages.link import LinkRole
from protocol.messages.values import AccessRule, TaskDescription, TaskState, TaskStatus, Variable
from protocol.model.task_files import TASK_FILES
from protocol.resources import parse_resources
from protocol.security.bootstrap import Bootstrap, BootstrapToken, format_bootstrap
from protocol.security.directory import make_secret_verifier
from protocol.security.handshake import LinkIdentity
from protocol.security.tokens import JoinToken
from protocol.transport.reconnecting_client import ReconnectingClient
from quorate.testing.cluster import EPOCH_S, SECRETS_KEY, SimulatedCluster, _no_logs
from quorate.testing.loop import VirtualLoop
from rlog.kv.codec import decode_space_answer, encode_space_request
from tests.unit.master.leader import registration, subscription

SALT = b"sixteen byte salt"
TOKEN = JoinToken("0123456789ab", "c" * 48)
CREDENTIALS = "master secret-master replica\nops secret-ops operator\n"
CREDENTIALS += "legacy secret-legacy framework\nagents secret-agents agent\n"
SMALL = parse_resources("cpus:1;mem:64MiB")
CODECS = {
    LinkRole.OPERATOR: (operator.encode_operator_message, operator.decode_operator_message),
    LinkRole.FRAMEWORK: (framework.encode_framework_message, framework.decode_framework_message),
    LinkRole.AGENT: (agent.encode_agent_message, agent.decode_agent_message),
}


def secret_of(principal):
    return TOKEN.secret if principal == TOKEN.principal else f"secret-{principal}"


def verifier(secret):
    return make_secret_verifier(secret, SALT)


def rule(subject, actions="", role="", os_users=""):
    return AccessRule(subject, tuple(actions.split()), role, tuple(os_users.split()))


def task(task_id, **fields):
    environment = (Variable("PASSWORD", f"password-of-{task_id}"),)
    command = ("serve", f"argument-of-{task_id}")
    return TaskDescription(task_id, "", command, SMALL, environment, **fields)


def _end(link):
    asyncio.get_running_loop().create_task(link.stop())


class Client:
    """One connection that is never reopened. `inbox` holds the messages that no call has taken."""

    def __init__(self, cluster, role):
        self.cluster, self.inbox, self.peer, self.calls = cluster, [], None, 0
        self._encode, self._decode = CODECS[role]

    @property
    def is_open(self):
        return self.peer is not None and self.peer.is_open

    def connected(self, peer):
        self.peer = peer

    def received(self, peer, payload, epoch):
        message = self._decode(payload)
        is_kept = isinstance(message, calls.Kept)
        self.inbox.append(decode_space_answer(message.answer) if is_kept else message)

    def leader_changed(self, peer, leader):
        pass

    def disconnected(self, peer, reason):
        pass

    def send(self, message):
        self.peer.send(self._encode(message))

    async def take(self, is_wanted):
        """Return the next matching message, or None if the connection closes first."""
        await self.cluster.until(lambda: any(map(is_wanted, self.inbox)) or not self.is_open)
        found = next(filter(is_wanted, self.inbox), None)
        if found is not None:
            self.inbox.remove(found)
        return found

    async def ask(self, message, wrap=lambda message: message):
        self.calls += 1
        call = self.calls
        self.send(wrap(replace(message, call=call)))
        return await self.take(lambda each: getattr(each, "call", 0) == call)

    async def keep(self, request):
        return await self.ask(request, lambda each: calls.Keep(encode_space_request(each)))

    async def do(self, *requests):
        """Send changes that must succeed, and return the last response's text."""
        for request in requests:
            answer = await self.ask(request)
            assert isinstance(answer, wire.Done) or answer == calls.CallDone(answer.call), answer
        return answer.text

    async def offer(self):
        """Wait for an offer that is still open."""

        def find():
            offers = (o for m in self.inbox if isinstance(m, calls.Offers) for o in m.offers)
            return next((o for o in offers if o.offer_id in self.cluster.state.soft.offers), None)

        return await self.cluster.until(find)

    async def accept(self, *operations):
        offer = await self.offer()
        return await self.ask(calls.Accept(0, (offer.offer_id,), operations, refuse_ns=1))


class SecuredCluster(SimulatedCluster):
    """Its masters have `CREDENTIALS` and, if `is_bootstrapped`, the user `admin` and `TOKEN`."""

    is_bootstrapped = True

    def start_master(self, host):
        directory = Path(self._directory)
        (directory / "credentials").write_text(CREDENTIALS)
        (directory / "credentials").chmod(0o600)
        key_file = self.key_file(host)
        if not key_file.exists():
            key_file.write_text(f"{SECRETS_KEY}\n")
        token = BootstrapToken(TOKEN.token_id, verifier(TOKEN.secret))
        first = Bootstrap("admin", verifier(secret_of("admin")), token)
        (directory / "bootstrap").write_text(format_bootstrap(first))
        config = MasterConfig(
            listen=f"{host}:7000",
            peers=self._addresses,
            data_dir=str(directory / host),
            credentials=str(directory / "credentials"),
            bootstrap=str(directory / "bootstrap") if self.is_bootstrapped else "",
            secrets_key=str(key_file),
        )
        os.makedirs(config.data_dir, exist_ok=True)

        async def start():
            master = self._daemons[host] = Master(config, lambda: int(self.now() * 1e9), self.rng)
            master.on_broken = self._errors.append
            await master.start()

        self.spawn(host, start())

    def key_file(self, host):
        return Path(self._directory, f"{host}.key")

    @property
    def state(self):
        return next(each.state for each in self._daemons.values() if each.is_leading)

    def state_on(self, host):
        return self._daemons[host].state

    async def connect(self, principal, role=LinkRole.OPERATOR, *, secret="", name="a1", host=""):
        """Return a connected client. An empty principal is anonymous. Raises: Denied."""
        known = Credentials({principal: Credential(secret or secret_of(principal))})
        identity = LinkIdentity(
            role, name, principal, known if principal else Credentials.insecure()
        )
        client, address = Client(self, role), f"{host or await self.leading_master()}:7000"
        link = ReconnectingClient(address, identity, client, self.rng, on_ended=_end)
        link.start()
        await self.until(lambda: client.peer or link.failures)
        if client.peer is None:
            raise Denied(*(link.refusal or ("RETRY", link.failure)))
        return client

    async def add_user(self, name, *rules, groups=()):
        """Add a user with rules of the form (actions, role, os_users), and return its client."""
        admin = await self.connect("admin")
        await admin.do(wire.AddUser(0, name, verifier(secret_of(name)), groups))
        for each in rules:
            await admin.do(wire.GrantAccess(0, rule(name, *each)))
        return await self.connect(name)

    async def join(self, agent_id):
        joining = await self.connect(TOKEN.principal)
        return await joining.ask(wire.JoinAgent(0, agent_id, verifier(f"secret-agent:{agent_id}")))

    async def register(self, agent_id, principal="", *tasks, isolation=(TASK_FILES,)):
        """Connect an agent, and return its client and the response to its registration."""
        principal = principal or f"agent:{agent_id}"
        client = await self.connect(principal, LinkRole.AGENT, name=agent_id)
        sent = registration(agent_id, "cpus:16;mem:8GiB;disk:100GiB", *tasks)
        client.send(replace(sent, can_resize=True, isolation=isolation))
        answers = (agent_wire.AgentRegistered, agent_wire.AgentRefused)
        return client, await client.take(lambda each: isinstance(each, answers))

    async def subscribe(self, principal, *roles, **fields):
        """Connect a scheduler, and return its client and the response to its subscription."""
        client = await self.connect(principal, LinkRole.FRAMEWORK)
        return client, await client.ask(subscription(*roles, **fields))

    async def launch(self, scheduler, agent_client, description):
        """Launch a task, report it as running, and suppress the scheduler's offers."""
        assert not (await scheduler.accept(calls.LaunchTask(description))).refused
        order = await agent_client.take(lambda each: isinstance(each, agent_wire.LaunchTasks))
        status = TaskStatus(
            framework_id=order.launches[0].framework_id,
            task_id=description.task_id,
            launch=order.launches[0].launch,
            agent_id="a1",
            state=TaskState.RUNNING,
            sequence=1,
        )
        agent_client.send(agent_wire.StatusUpdates((status,)))
        await self.silence(scheduler)
        return status

    async def silence(self, scheduler):
        """Suppress a scheduler's offers and decline the open ones."""
        await scheduler.do(calls.Suppress())
        await asyncio.sleep(0.1)
        made = (
            o.offer_id for m in scheduler.inbox if isinstance(m, calls.Offers) for o in m.offers
        )
        if offers := tuple(each for each in made if each in self.state.soft.offers):
            await scheduler.do(calls.Decline(0, offers, 1))


def play(scenario, *, masters=1, is_bootstrapped=True):
    """Run `scenario(cluster)` as `quorate.testing.simulate` does, and return its result."""
    loop = VirtualLoop(random.Random(1))
    in_memory = "/dev/shm" if os.path.isdir("/dev/shm") else None
    with tempfile.TemporaryDirectory(prefix="quorate-", dir=in_memory) as directory, _no_logs():
        cluster = SecuredCluster(loop, directory, masters, EPOCH_S)
        cluster.is_bootstrapped = is_bootstrapped
        try:
            process = cluster._new_process("test")
            return loop.run_until_complete(loop.spawn(process, cluster._play(scenario, 0)))
        finally:
            cluster._close()


def secured(**options):
    """Turn a scenario into a test."""

    def decorate(scenario):
        def test():
            play(scenario, **options)

        test.__name__, test.__doc__ = scenario.__name__, scenario.__doc__
        return test

    return decorate
