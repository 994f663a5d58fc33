"""The agent's own principal, which it obtains by joining the cluster with a token.

The agent stores a random secret before it sends `JoinAgent`, and renames the file when the masters
have accepted it. A join that a crash interrupts is therefore resumed with the same secret.

The masters forget an agent if they are restored from an earlier backup, or if an operator removes
its principal. The agent then joins again with a new secret, because the old one may have leaked.
"""

import asyncio
import contextlib
import hashlib
import os
import re
import secrets
from dataclasses import replace
from pathlib import Path

import structlog

from agent.config import AgentConfig
from agent.paths import Paths
from protocol.credentials import Credentials, CredentialsError, load_credentials
from protocol.errors import Denied, Unavailable
from protocol.messages.link import LinkRole
from protocol.messages.operator import Failed, JoinAgent
from protocol.model.access import agent_principal
from protocol.parsing.text_files import FileError, read_text
from protocol.security.directory import make_secret_verifier
from protocol.security.handshake import WRONG_SECRET, LinkIdentity
from protocol.security.scram import SALT_BYTES
from protocol.security.tokens import JoinToken, TokenError, parse_token
from protocol.support.private_files import replace_private, sync_directory
from protocol.transport.operator_client import OperatorClient

log = structlog.get_logger()

SECRET_BYTES = 32
PROBE_S = 5.0
RETRY_FIRST_S, RETRY_MAX_S = 0.25, 5.0
# A new cluster refuses its first token until it has a leader, and a follower learns of a new token
# or principal slightly after the leader. A refusal counts after this many attempts.
REFUSALS_MAX = 5
_SECRET = re.compile(f"[0-9a-f]{{{2 * SECRET_BYTES}}}")


class AgentIdentity:
    """Chooses the principal of the agent's master session, and joins the cluster if necessary."""

    def __init__(self, config: AgentConfig, paths: Paths) -> None:
        """Raises: CredentialsError if the agent has no usable way to authenticate."""
        self._config = config
        self._joined_path = paths.secret
        self._pending_path = paths.secret.with_suffix(".pending")
        self._refusal_path = paths.refusal
        self._refusal = ""  # The reason that was last written to that file.
        self._revoked_token_id = ""  # The token that the agent had when it was removed.
        # The principals that may connect to the agent without a grant.
        self.credentials = config.secure(_load_credentials(config))
        self._secret = "" if config.insecure else _read_secret(self._joined_path)
        self._is_joined = bool(self._secret)
        if self._is_joined and config.credentials:
            log.warning(
                "the principals of the credentials file can reach every task of this agent",
                remedy="remove the setting `credentials`; the agent has its own secret",
            )
        if config.join_token_file and not self._is_joined:
            self._read_token()
        elif not self._is_joined:
            self._file_principal()

    @property
    def may_join(self) -> bool:
        """Whether the agent must call `join` before it connects to the masters."""
        path = self._config.join_token_file
        return bool(path) and (not self._is_joined or os.path.exists(path))

    def identify(self, agent_id: str) -> LinkIdentity:
        """Return the identity that the agent has once any join is complete. Raises: OSError."""
        if not self._is_joined and not self._config.join_token_file:
            return self._identify_as(agent_id, self._file_principal(), self.credentials)
        self._secret = self._secret or self._store_pending_secret()
        return self._identify_with(agent_id, self._secret)

    async def join(self, agent_id: str) -> LinkIdentity:
        """Join unless the masters already know the agent's secret, and return its identity.

        If the token is refused, an agent that has another identity continues with it. Any other
        agent keeps trying, and reads the token file again each time.
        """
        own = self.identify(agent_id)
        delay_s, refusals, reported = RETRY_FIRST_S, 0, ""
        while True:
            try:
                return await self._join_once(own)
            except Unavailable as error:
                problem = str(error)
            except (Denied, CredentialsError, OSError) as error:
                refusals += 1
                problem = _explain(error) if refusals >= REFUSALS_MAX else reported
            if refusals >= REFUSALS_MAX and (previous := self._previous_identity(own)):
                log.error("cannot join the cluster; keeping the present identity", reason=problem)
                return previous
            if problem != reported:
                reported = problem
                log.warning("cannot join the cluster; retrying", reason=problem)
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, RETRY_MAX_S)

    async def rejoin(self, agent_id: str) -> LinkIdentity | None:
        """Try once to join again after a refusal, and return the new identity if there is one.

        The reason for a failure is logged, and stored for `quorate doctor`.
        """
        if not self._is_joined:
            self._record_refusal(f"the secret in {self._config.credentials} is wrong")
            return None
        own = self.identify(agent_id)
        try:
            joined = await self._join_once(own)
        except Unavailable:
            return None  # The connections log which masters are down.
        except (Denied, CredentialsError, OSError) as error:
            self._record_refusal(
                "the masters do not know the agent, because they were restored from an earlier "
                f"backup or its principal was removed, and it cannot join again: {_explain(error)}"
            )
            return None
        return None if joined is own else joined

    def note_accepted(self) -> None:
        """Delete the record of a refusal, because a leader has accepted the agent."""
        self._refusal = ""
        with contextlib.suppress(OSError):
            self._refusal_path.unlink()

    def note_revoked(self) -> None:
        """Keep the present token from undoing an operator's removal of the agent's principal."""
        with contextlib.suppress(CredentialsError):
            self._revoked_token_id = self._read_token().token_id

    def _record_refusal(self, reason: str) -> None:
        if reason == self._refusal:
            return
        self._refusal = reason
        log.error("the masters refuse the agent; its tasks keep running unseen", reason=reason)
        with contextlib.suppress(OSError):  # The log has the reason too.
            self._refusal_path.parent.mkdir(mode=0o700, exist_ok=True)
            replace_private(self._refusal_path, f"{reason}\n")

    async def _join_once(self, own: LinkIdentity) -> LinkIdentity:
        """Return `own` if the masters know it, or else the identity with which the agent joined."""
        verdicts, secret = await self._probe(own), self._secret
        if self._is_joined:
            if any(verdicts.values()):
                return own
            secret = self._store_pending_secret()
            own = self._identify_with(own.name, secret)
            verdicts = await self._probe(own)  # The response to an earlier join may have been lost.
        if not any(verdicts.values()):
            await self._send_join(own, secret, tuple(verdicts))
            log.info("joined the cluster", principal=own.principal)
            for _ in range(REFUSALS_MAX):  # A refused session would wait seconds before it retries.
                if all((await self._probe(own)).values()):
                    break
                await asyncio.sleep(RETRY_FIRST_S)
        self._pending_path.replace(self._joined_path)
        sync_directory(self._joined_path.parent)
        self._secret, self._is_joined = secret, True
        return own

    async def _probe(self, own: LinkIdentity) -> dict[str, bool]:
        """Return whether each responding master accepts the identity. Raises: Unavailable."""
        verdicts: dict[str, bool] = {}

        async def ask(address: str) -> None:
            try:
                await (await OperatorClient.connect((address,), own, PROBE_S)).close()
            except Denied:
                verdicts[address] = False
            except Unavailable:
                return
            else:
                verdicts[address] = True

        await asyncio.gather(*map(ask, self._config.masters))
        if not verdicts:
            raise Unavailable(f"no master responds at {', '.join(self._config.masters)}")
        return verdicts

    async def _send_join(self, own: LinkIdentity, secret: str, masters: tuple[str, ...]) -> None:
        token = self._read_token()
        if token.token_id == self._revoked_token_id:
            raise CredentialsError(
                "an operator removed the agent while it had this join token; write a new one to "
                "the file with `quorate token create`"
            )
        credentials = self.credentials.with_secret(token.principal, token.secret)
        holder = replace(
            own, role=LinkRole.OPERATOR, principal=token.principal, credentials=credentials
        )
        # A repeated request must carry the same verifier, so the salt is not random.
        salt = hashlib.sha256(f"salt {secret}".encode()).digest()[:SALT_BYTES]
        request = JoinAgent(agent_id=own.name, verifier=make_secret_verifier(secret, salt))
        client = await OperatorClient.connect(masters, holder)
        try:
            answer = await client.ask(request)
        finally:
            await client.close()
        if isinstance(answer, Failed):
            raise Denied(answer.reason, answer.text)

    def _previous_identity(self, own: LinkIdentity) -> LinkIdentity | None:
        if self._is_joined:
            return own
        try:
            return self._identify_as(own.name, self._file_principal(), self.credentials)
        except ValueError:
            return None

    def _identify_with(self, agent_id: str, secret: str) -> LinkIdentity:
        principal = agent_principal(agent_id)
        own = self.credentials.with_secret(principal, secret)
        return self._identify_as(agent_id, principal, own)

    def _identify_as(self, agent_id: str, principal: str, credentials: Credentials) -> LinkIdentity:
        return LinkIdentity(LinkRole.AGENT, agent_id, principal, credentials, self._config.cluster)

    def _file_principal(self) -> str:
        return self._config.principal or self.credentials.principal_for(LinkRole.AGENT)

    def _read_token(self) -> JoinToken:
        path = self._config.join_token_file
        if not path:
            raise CredentialsError("it has no join token; restart it with --join-token-file FILE")
        try:
            return parse_token(read_text(path))
        except FileError as error:
            raise CredentialsError(f"join token file {error}") from None
        except TokenError as error:
            raise CredentialsError(f"{path}: {error}") from None

    def _store_pending_secret(self) -> str:
        if secret := _read_secret(self._pending_path):
            return secret
        secret = secrets.token_hex(SECRET_BYTES)
        self._pending_path.parent.mkdir(mode=0o700, exist_ok=True)
        sync_directory(self._pending_path.parent.parent)
        replace_private(self._pending_path, f"{secret}\n")
        return secret


def _load_credentials(config: AgentConfig) -> Credentials:
    if config.insecure:
        return Credentials.insecure()
    return load_credentials(config.credentials) if config.credentials else Credentials({})


def _read_secret(path: Path) -> str:
    """Return the secret in a file, or "" if the file does not exist. Raises: CredentialsError."""
    if not path.exists():
        return ""
    remedy = "delete it, run `quorate user remove agent:ID` and join again with a new token"
    try:
        secret = read_text(str(path)).strip()
    except FileError as error:
        raise CredentialsError(f"the agent's secret file {error}; {remedy}") from None
    if not _SECRET.fullmatch(secret):
        raise CredentialsError(f"the agent's secret file {path} is damaged; {remedy}")
    return secret


def _explain(error: Exception) -> str:
    if isinstance(error, Denied) and error.code == WRONG_SECRET:
        return (
            "the join token has expired, is used up or is unknown; write a new one to the file "
            "with `quorate token create`"
        )
    return str(error)
