"""Take up the roles in which users submit work, and give up the roles that have none.

A handler calls `require` before it changes anything. If the framework lacks the role, the HTTP
server checks the caller's permission, awaits `take_up` and runs the handler again. The roles that
were taken up are stored, so the next leader subscribes with them.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextvars import ContextVar
from dataclasses import replace
from typing import TYPE_CHECKING

from protocol.errors import QuorateError, Unavailable
from protocol.model.access import ANY_ROLE, FRAMEWORK_ROLES_MAX, validate_role
from protocol.support.library_logging import log

if TYPE_CHECKING:
    from schedulers.sdk.context import Term

ROLES_TABLE = "sdk.roles"  # The framework's roles for each role that was taken up.
SWEEP_S = 30.0
IDLE_S = 600.0  # A role is given up after this time without work, or sooner to make room.
GRACE_S = 30.0  # A role is kept this long after a request, whose work may not be stored yet.
RESPONSE_S = 5.0  # for the masters to confirm a change of roles
# A top-level role with its sub-roles leaves a quarter of the framework's roles to other teams.
FAMILY_ROLES_MAX = FRAMEWORK_ROLES_MAX * 3 // 4

_login_role = ContextVar("login_role", default="")


class RoleNeededError(Exception):
    """A handler needs a role that the framework lacks, and is called again once it has the role."""

    def __init__(self, role: str) -> None:
        self.role = role


class RoleRefusedError(QuorateError):
    """The scheduler cannot take up a role. The message names the remedy."""


@contextlib.contextmanager
def logged_in_to(role: str) -> Iterator[None]:
    """Internal: make the role of the caller's login the default role of one request."""
    token = _login_role.set(role)
    try:
        yield
    finally:
        _login_role.reset(token)


class FrameworkRoles:
    """Keeps `term.framework.roles` current. Unless `is_open`, they are a fixed list."""

    def __init__(self, term: "Term", *, is_open: bool) -> None:
        self.is_open = is_open
        # Internal: the session sets these.
        self.expand: Callable[[str], tuple[str, ...]] = lambda role: (role,)
        self.in_use: Callable[[], Iterable[str]] = tuple
        self.send: Callable[[tuple[str, ...]], Awaitable[None]] | None = None
        self.on_change: Callable[[], None] = lambda: None
        self._term, self._configured = term, term.framework.roles
        self._taken = term.store.table(ROLES_TABLE, tuple[str, ...])
        if not is_open:
            self._taken.clear()
        self._used_at = dict.fromkeys(self._taken, term.now())
        self._lock = asyncio.Lock()
        self._publish()

    @property
    def login_role(self) -> str:
        """The role of the current request's login, or "" if it has none that the scheduler uses."""
        role = _login_role.get()
        return role if role and (self.is_open or self.serves(role)) else ""

    @property
    def default(self) -> str:
        """The role of a new workload that names none: that of the login, or else the first."""
        return self.login_role or self._configured[0]

    @property
    def wildcard(self) -> tuple[str, ...]:
        """Add this to the roles of `Caller.require_any` to admit teams that have no work yet."""
        return (ANY_ROLE,) if self.is_open else ()

    def serves(self, role: str) -> bool:
        """Return whether the framework receives offers for a role."""
        return all(each in self._term.framework.roles for each in self.expand(role))

    def require(self, role: str) -> None:
        """Have a role taken up for the current request. With a fixed list, this does nothing.

        Raises: RoleNeededError, RoleRefusedError; the HTTP server handles both.
        """
        if role in self._used_at:
            self._used_at[role] = self._term.now()
        if self.is_open and role and not self.serves(role):
            if problem := validate_role(role):
                raise RoleRefusedError(problem)
            raise RoleNeededError(role)

    async def take_up(self, role: str) -> None:
        """Subscribe to a role as well. Raises: RoleRefusedError, Unavailable."""
        async with self._lock:
            if self.serves(role):
                return
            if not self.is_open:
                raise RoleRefusedError(f"the scheduler's roles are fixed, and {role} is not one")
            self._give_up(self._make_room(role))
            await self._send({**self._taken, role: self.expand(role)})
            with self._term.store.using_reserve():
                self._taken[role] = self.expand(role)
            self._used_at[role] = self._term.now()
            self._publish()
            log.info("took up a role", role=role)

    async def run(self) -> None:
        """Internal: follow the stored work until cancelled.

        This also takes up the roles of work that a scheduler with a fixed list has stored.
        """
        refused: set[str] = set()
        while self.is_open:
            with contextlib.suppress(Unavailable):  # `_send` has waited, so retry at once.
                refused = await self._sweep(refused)
                await asyncio.sleep(SWEEP_S)
        await asyncio.Event().wait()

    async def _sweep(self, reported: set[str]) -> set[str]:
        """Return the roles with work that could not be taken up."""
        refused = set()
        for role in sorted(set(self.in_use())):
            try:
                await self.take_up(role)
            except RoleRefusedError as error:
                refused.add(role)
                if role not in reported:
                    log.warning("stored work waits for its role", role=role, reason=str(error))
        async with self._lock:
            if idle := self._idle(IDLE_S):
                self._give_up(idle)
                with contextlib.suppress(RoleRefusedError):  # An unused role does no harm.
                    await self._send(self._taken)
        return refused

    def _idle(self, idle_s: float) -> list[str]:
        """Return the roles that have had no work for this long, the longest idle first."""
        now = self._term.now()
        self._used_at.update((role, now) for role in self.in_use() if role in self._used_at)
        idle = (role for role, used_at in self._used_at.items() if now - used_at > idle_s)
        return sorted(idle, key=self._used_at.__getitem__)

    def _make_room(self, role: str) -> list[str]:
        """Return the idle roles to give up for a new one. Raises: RoleRefusedError."""
        taken, dropped = {**self._taken, role: self.expand(role)}, []
        top = role.partition("/")[0]
        for prefix, limit, scope in (
            (f"{top}/", FAMILY_ROLES_MAX, f" within {top}"),
            ("", FRAMEWORK_ROLES_MAX, ""),
        ):
            while sum(f"{each}/".startswith(prefix) for each in self._roles_with(taken)) > limit:
                idle = (each for each in self._idle(GRACE_S) if each in taken)
                oldest = next((each for each in idle if f"{each}/".startswith(prefix)), None)
                if oldest is None:
                    raise RoleRefusedError(
                        f"the scheduler cannot take up the role {role}, because it already serves "
                        f"{limit // len(taken[role])} roles{scope}, which is its limit; remove the "
                        "workloads of one role, or start a second scheduler under another name"
                    )
                dropped.append(oldest)
                del taken[oldest]
        return dropped

    def _give_up(self, roles: list[str]) -> None:
        """Drop roles before the masters are told, so that no request relies on them meanwhile."""
        for role in roles:
            del self._taken[role], self._used_at[role]
            log.info("gave up a role without work", role=role)
        self._publish()

    async def _send(self, taken: Mapping[str, tuple[str, ...]]) -> None:
        assert self.send is not None
        try:
            async with asyncio.timeout(RESPONSE_S):
                await self.send(self._roles_with(taken))
        except TimeoutError:
            raise Unavailable("the masters did not confirm the scheduler's roles") from None

    def _roles_with(self, taken: Mapping[str, tuple[str, ...]]) -> tuple[str, ...]:
        added = (each for roles in taken.values() for each in roles)
        return tuple(dict.fromkeys((*self._configured, *added)))

    def _publish(self) -> None:
        term, roles = self._term, self._roles_with(self._taken)
        if roles != term.framework.roles:
            term.framework = term.agents.framework = replace(term.framework, roles=roles)
            self.on_change()
