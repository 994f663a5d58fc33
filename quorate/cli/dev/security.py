"""The credentials of an embedded cluster and, if it is secured, its principals and rules."""

from contextlib import suppress
from pathlib import Path

from protocol.credentials import CredentialsError, load_credentials
from protocol.messages.operator import AddUser, Done, GrantAccess, ListUsers, Users
from protocol.messages.values import AccessRule
from protocol.model.access import ANY_OS_USER, SCHEDULER_ACTIONS
from protocol.parsing.text_files import FileError, read_text
from protocol.security.directory import make_secret_verifier
from protocol.security.tokens import TTL_NS_MAX, TokenError, new_token, parse_token
from protocol.support.private_files import replace_private
from quorate.cli.client import connect, send_over
from quorate.cli.commands.deploy.init import make_bootstrap, new_secret
from quorate.cli.commands.deploy.templates import BOOTSTRAP, JOIN_TOKEN, MASTER_CREDENTIALS
from quorate.cli.target import Target

CREDENTIALS = "credentials"
ADMIN = "operator"
# Each principal with its connection roles. A client uses the first one with the role that it needs.
PRINCIPALS = {
    "master": "replica",
    "agent": "agent",
    "framework": "framework",
    ADMIN: "operator",
    "scheduler": "framework,operator",
}
DAEMONS = ("master", "agent")  # In a secured cluster, the other principals are in the log.
ACTIONS = {
    "framework": ("developer", "reserve", "volume"),
    "scheduler": SCHEDULER_ACTIONS,
}
REQUIRE_TLS = ("--set", "require_tls=true")


class SharedCredentials:
    """Every daemon and client uses one credentials file, and no rules are enforced."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / CREDENTIALS
        self.master_flags: tuple[str, ...] = ("--credentials", str(self.path))
        self.agent_flags: tuple[str, ...] = self.master_flags

    def write_files(self) -> None:
        """Generate new secrets. Raises: OSError."""
        replace_private(self.path, _format({name: new_secret() for name in PRINCIPALS}))

    async def grant_rules(self, target: Target) -> None:
        """Do nothing, because the principals of the file have full access."""


class EnforcedRules(SharedCredentials):
    """The cluster requires TLS and enforces rules, and its agents join with a token."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self._directory = directory
        self.master_flags = (
            *("--credentials", str(directory / MASTER_CREDENTIALS)),
            *("--set", f"bootstrap={directory / BOOTSTRAP}", *REQUIRE_TLS),
        )
        self.agent_flags = ("--join-token-file", str(directory / JOIN_TOKEN), *REQUIRE_TLS)
        self._secrets = {name: new_secret() for name in PRINCIPALS}

    def write_files(self) -> None:
        """Write the files. Earlier secrets are kept, because the log has their verifiers."""
        directory, secrets, token = self._directory, self._secrets, new_token()
        with suppress(CredentialsError):
            earlier = load_credentials(str(self.path))
            secrets |= {name: earlier.secret_of(name) or secrets[name] for name in PRINCIPALS}
        with suppress(FileError, TokenError):
            token = parse_token(read_text(str(directory / JOIN_TOKEN)))
        files = {
            CREDENTIALS: f"{_format(secrets)}require_tls = true\n",
            MASTER_CREDENTIALS: _format({name: secrets[name] for name in DAEMONS}),
            JOIN_TOKEN: f"{token.text}\n",
            BOOTSTRAP: make_bootstrap(ADMIN, secrets[ADMIN], token, TTL_NS_MAX // 10**9),
        }
        for name, text in files.items():
            replace_private(directory / name, text)

    async def grant_rules(self, target: Target) -> None:
        """Add the principals of frameworks and schedulers. Raises: CommandError, QuorateError."""
        client = await connect(target)
        try:
            known = {view.name for view in (await send_over(client, ListUsers(), Users)).users}
            for name, actions in ACTIONS.items():
                if name not in known:
                    verifier = make_secret_verifier(self._secrets[name])
                    await send_over(client, AddUser(name=name, verifier=verifier), Done)
                rule = AccessRule(subject=name, actions=actions, os_users=(ANY_OS_USER,))
                await send_over(client, GrantAccess(rule=rule), Done)
        finally:
            await client.close()


def _format(secrets: dict[str, str]) -> str:
    return "".join(f"{name} {secret} {PRINCIPALS[name]}\n" for name, secret in secrets.items())
