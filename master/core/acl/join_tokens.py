"""Creates and removes join tokens, and gives a joining agent its own principal."""

from dataclasses import replace

from master.core.acl.records import Access, Token, User
from master.core.acl.users import Planned
from master.core.agents.registration import refuse_gone
from master.core.events import AgentJoined, JoinTokenCreated, JoinTokenRemoved, UserRemoved
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.operator import CreateJoinToken, JoinAgent, RemoveJoinToken
from protocol.model.access import AGENT_PREFIX, JOIN_PREFIX, NAME_CHARS_MAX, agent_principal
from protocol.model.bounds import check_count, format_duration
from protocol.model.identities import TTL_NS_MAX, is_token_id, validate_verifier
from protocol.model.ids import AgentId, check_id
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

TOKENS_MAX = 1000
AGENT_ID_CHARS_MAX = NAME_CHARS_MAX - len(AGENT_PREFIX)


def plan_create(access: Access, request: CreateJoinToken, by: str, wall_ns: int) -> Planned:
    """Create a token, and drop the expired ones.

    Refuses: BAD_ID, BAD_VERIFIER, BAD_DURATION, TOO_MANY.
    """
    token_id = request.token_id
    if not is_token_id(token_id) or token_id in access.tokens:
        return Refused(Reason.BAD_ID, f"{token_id[:40]!r} is not a valid id for a new join token")
    if error := validate_verifier(request.verifier):
        return Refused(Reason.BAD_VERIFIER, error)
    if not 0 < request.ttl_ns <= TTL_NS_MAX:
        text = f"a join token's lifetime must be above 0 and at most {format_duration(TTL_NS_MAX)}"
        return Refused(Reason.BAD_DURATION, text)
    expired = [name for name, token in access.tokens.items() if token.expires_ns <= wall_ns]
    if refused := check_count("join tokens", len(access.tokens) - len(expired) + 1, TOKENS_MAX):
        return refused
    expires_ns = wall_ns + request.ttl_ns
    created = JoinTokenCreated(token_id, request.verifier, by, expires_ns, request.uses_max)
    text = f"created join token {token_id}, which expires in {format_duration(request.ttl_ns)}"
    return (*map(JoinTokenRemoved, expired), created), text


def plan_remove(access: Access, request: RemoveJoinToken) -> Planned:
    """Remove a token. Agents that have joined with it are not affected. Refuses: UNKNOWN_TOKEN."""
    if request.token_id not in access.tokens:
        # The caller may have passed a whole token, whose secret must not be repeated.
        text = f"there is no join token {request.token_id[:16]!r}; see `quorate token list`"
        return Refused(Reason.UNKNOWN_TOKEN, text)
    return (JoinTokenRemoved(request.token_id),), f"removed join token {request.token_id}"


def plan_join(
    state: State, request: JoinAgent, principal: str, wall_ns: int, settings: Settings
) -> Planned:
    """Create an agent's principal. A retry with the same verifier changes nothing.

    Refuses: UNKNOWN_TOKEN, BAD_ID, BAD_VERIFIER, AGENT_ID_IN_USE, AGENT_GONE, TOO_MANY.
    """
    access, agent_id = state.access, AgentId(request.agent_id)
    token_id = principal.removeprefix(JOIN_PREFIX) if principal.startswith(JOIN_PREFIX) else ""
    token = access.tokens.get(token_id)
    if token is None or token.expires_ns <= wall_ns:
        text = "an agent joins with a token that has not expired; see `quorate token create`"
        return Refused(Reason.UNKNOWN_TOKEN, text)
    if check_id(agent_id) or len(agent_id) > AGENT_ID_CHARS_MAX:
        text = f"{agent_id[:140]!r} is not an id of at most {AGENT_ID_CHARS_MAX} characters"
        return Refused(Reason.BAD_ID, text)
    if error := validate_verifier(request.verifier):
        return Refused(Reason.BAD_VERIFIER, error)
    name, joined = agent_principal(agent_id), f"agent {agent_id} joined with token {token_id}"
    known = access.agents.get(name)
    if known is not None and known.verifier == request.verifier:
        return (), joined
    if known is not None:
        text = (
            f"agent {agent_id} has joined before; `quorate user remove {name}` lets it join again"
        )
        return Refused(Reason.AGENT_ID_IN_USE, text)
    if agent_id in state.soft.agent_links:
        return Refused(Reason.AGENT_ID_IN_USE, f"an agent with the id {agent_id} is connected")
    if 0 < token.uses_max <= token.uses:
        text = f"join token {token_id} is used up; create another with `quorate token create`"
        return Refused(Reason.UNKNOWN_TOKEN, text)
    unused = refuse_gone(state, agent_id) or _make_room(state, settings)
    if isinstance(unused, Refused):
        return unused
    return (*unused, AgentJoined(agent_id, token_id, request.verifier)), joined


def apply_token_created(state: State, event: JoinTokenCreated) -> None:
    access = state.access
    access.tokens[event.token_id] = Token(
        event.verifier, event.by, event.expires_ns, event.uses_max
    )
    access.is_used = True


def apply_token_removed(state: State, event: JoinTokenRemoved) -> None:
    del state.access.tokens[event.token_id]
    state.access.revocations += 1


def apply_agent_joined(state: State, event: AgentJoined) -> None:
    access = state.access
    access.agents[agent_principal(event.agent_id)] = User(event.verifier, state.now_ns)
    token = access.tokens[event.token_id]
    access.tokens[event.token_id] = replace(token, uses=token.uses + 1)


def _make_room(state: State, settings: Settings) -> tuple[UserRemoved, ...] | Refused:
    """At the limit, remove the oldest principal whose agent the cluster no longer has."""
    principals, count_max = state.access.agents, 2 * settings.agents_max
    if len(principals) < count_max:
        return ()
    for name in principals:
        if name.removeprefix(AGENT_PREFIX) not in state.agents:
            return (UserRemoved(name),)
    return Refused(Reason.TOO_MANY, f"at most {count_max} agents can have a principal")
