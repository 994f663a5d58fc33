"""Finds the roles and users with which a principal may run tasks, to advise it after a refusal."""

from dataclasses import dataclass

from protocol.errors import QuorateError
from protocol.messages.operator import CheckAccess, ListRules, Permission, Rules, Verdicts
from protocol.messages.values import AccessRule
from protocol.model.access import GROUP_PREFIX, expand
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from schedulers.task_io.queries import REQUEST_TIMEOUT_S

LISTED_MAX = 8  # The most roles or users that one piece of advice names.


@dataclass(frozen=True, slots=True)
class RunRights:
    """The verdict on running tasks in one role, and the principal's own rules."""

    principal: str
    is_allowed: bool
    text: str
    rules: tuple[AccessRule, ...]
    is_enforced: bool  # Whether the rules also apply to the masters' credentials file.

    @property
    def roles(self) -> list[str]:
        """The topmost roles in which a rule allows `run`."""
        allowed = {
            rule.role for rule in self.rules if "run" in expand(rule.actions, is_cluster_wide=False)
        }
        return sorted(
            role
            for role in allowed
            if role and not any(role.startswith(f"{other}/") for other in allowed)
        )

    def advise(self, flag: str) -> str:
        """Return the values of `flag` that name a role in which the principal may run tasks."""
        if not self.roles:
            return f"{self.principal} may run tasks in no role; see `quorate acl list`"
        choices = " or ".join(f"{flag} {role}" for role in self.roles[:LISTED_MAX])
        return f"to run tasks as {self.principal}, pass {choices}"


async def fetch_run_rights(client: OperatorClient, role: str) -> RunRights | None:
    """Return the caller's rights, or None if the masters report none. Raises: QuorateError."""
    if not await client.is_encrypted():  # The masters may predate access control.
        return None
    found = await client.ask(CheckAccess(permissions=(Permission("run", role),)))
    if not isinstance(found, Verdicts):
        return None
    subjects = {found.principal, *(GROUP_PREFIX + group for group in found.groups)}
    rules: list[AccessRule] = []
    page = await client.ask(ListRules())
    while isinstance(page, Rules):
        rules += (rule for rule in page.rules if rule.subject in subjects)
        if not page.is_more:
            break
        page = await client.ask(ListRules(after=f"{page.rules[-1].subject} {page.rules[-1].role}"))
    verdict = found.verdicts[0]
    is_enforced = isinstance(page, Rules) and page.is_enforced
    return RunRights(found.principal, verdict.is_allowed, verdict.text, tuple(rules), is_enforced)


async def advise_after_refusal(
    masters: tuple[str, ...], identity: LinkIdentity, role: str, user: str
) -> str:
    """Return the flag with which the rules would allow a refused job, or "" if none is known."""
    try:
        client = await OperatorClient.connect(masters, identity, REQUEST_TIMEOUT_S)
        try:
            rights = await fetch_run_rights(client, role)
        finally:
            await client.close()
    except QuorateError:
        return ""
    if rights is None:
        return ""
    if not rights.is_allowed:
        return rights.advise("--role")
    covering = (
        rule for rule in rights.rules if not rule.role or f"{role}/".startswith(f"{rule.role}/")
    )
    users = sorted({name for rule in covering for name in rule.os_users})
    if not user or user in users or "*" in users:
        return ""
    choices = "".join(f", or pass --user {name}" for name in users[:LISTED_MAX])
    return f"omit --user to run as the agent's default user{choices}"
