"""Encrypts the secrets that operators set, and decrypts them for the agents that may have them.

A value exists in clear text only here. Commands, events and the state hold ciphertexts.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

import structlog

from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import Asking, authorize
from master.core.events import EncryptedSecret
from master.core.secrets.changes import (
    DeleteSecret,
    ReplaceKey,
    SecretCommand,
    StoreSecret,
    describe_secret,
)
from master.core.secrets.records import Secret
from master.core.secrets.views import find_entitled_task
from master.core.state import State
from master.key_ring import KeyRing
from master.rpc.sessions import Connection
from protocol.codecs.agent import encode_agent_message
from protocol.codecs.operator import encode_operator_message
from protocol.errors import QuorateError
from protocol.messages.agent import FetchSecret, SecretFetched
from protocol.messages.operator import (
    Failed,
    KeyUse,
    RemoveSecret,
    RotateSecretsKey,
    SecretsKeys,
    SetSecret,
    ShowSecretsKeys,
)
from protocol.model.ids import AgentId
from protocol.model.operator_calls import SecretChange
from protocol.model.reasons import Reason
from protocol.model.task_files import SECRET_BYTES_MAX
from protocol.security.secrets_key import SecretsKey, SecretsKeyError
from protocol.support.decision import Refused
from protocol.transport.sockets import may_carry_secrets
from rlog.apply.replies import reason_of
from rlog.server.kv_handlers import Query

log = structlog.get_logger()

BATCH_BYTES = 256 << 10  # One request re-encrypts about this much, which fits in a log entry.
RECORD_BYTES = 64  # The encoded size of a re-encrypted secret, without its texts and ciphertext.


class SecretService:
    """Serves the requests that need the key. `applied` returns this master's latest state."""

    def __init__(
        self,
        keys: KeyRing,
        applied: Callable[[], State],
        query: Query,
        file: FilePrincipals | None,
    ) -> None:
        self._keys, self._applied, self._query, self._file = keys, applied, query, file

    def command_of(self, request: SecretChange, peer: Connection) -> SecretCommand:
        """Return the core's command for an operator's change."""
        match request:
            case SetSecret():
                return self._encrypt(request, peer)
            case RemoveSecret():
                return DeleteSecret(request.role, request.name)
            case RotateSecretsKey():
                try:
                    key = self._keys.find(request.key_id)
                except SecretsKeyError as error:
                    return ReplaceKey("", refusal=Refused(Reason.NO_SECRETS_KEY, str(error)))
                return ReplaceKey(key.id, tuple(self._reencrypt(key)))

    def show_keys(self, peer: Connection, request: ShowSecretsKeys) -> None:
        """Answer with the keys in this master's file and the keys that its state needs."""
        state, keys = self._applied(), self._keys
        answer: SecretsKeys | Failed
        if refused := authorize(Asking(state, peer.principal, self._file), request):
            answer = Failed(request.call, *reason_of(refused))
        else:
            keys.reload()
            uses = tuple(KeyUse(*each) for each in state.secrets.count_by_key().items())
            answer = SecretsKeys(request.call, tuple(keys.keys), keys.problem, uses)
        peer.send(encode_operator_message(answer))

    def fetch(self, peer: Connection, agent: AgentId, request: FetchSecret, epoch: int) -> None:
        """Answer an agent from the committed state. The agent repeats an unanswered request."""

        def read(state: State) -> SecretFetched:
            answer = SecretFetched(request.launch, request.name)
            task = find_entitled_task(state, agent, request)
            if task is None:
                return replace(answer, error="the masters know no such task on this agent")
            found = state.secrets.find(task.role, request.name)
            if found is None:
                return replace(answer, is_missing=True)
            if not may_carry_secrets(peer):
                text = "the agent's connection to the master has no TLS; remove `disable_tls`"
                return replace(answer, error=text)
            try:
                return replace(answer, value=self._decrypt(found[0], request.name, found[1]))
            except SecretsKeyError as error:
                subject = describe_secret(found[0], request.name)
                log.error("cannot decrypt a secret", subject=subject, reason=str(error))
                return replace(answer, error=str(error))

        def send(answer: SecretFetched | QuorateError) -> None:
            if isinstance(answer, SecretFetched) and peer.is_open:
                peer.send(encode_agent_message(answer), epoch)

        self._query(read, send)

    def _encrypt(self, request: SetSecret, peer: Connection) -> StoreSecret:
        role, name = request.role, request.name
        command = StoreSecret(role, name, by=peer.principal or peer.name)
        if not may_carry_secrets(peer):
            text = "a secret needs a connection with TLS; remove `disable_tls`, and use a new value"
            return replace(command, refusal=Refused(Reason.NOT_PERMITTED, text))
        if len(request.value) > SECRET_BYTES_MAX:
            text = f"a secret can have at most {SECRET_BYTES_MAX >> 10} KiB"
            return replace(command, refusal=Refused(Reason.TOO_MANY, text))
        try:
            key = self._keys.find(self._applied().secrets.key_id)
        except SecretsKeyError as error:
            return replace(command, refusal=Refused(Reason.NO_SECRETS_KEY, str(error)))
        return replace(command, key_id=key.id, ciphertext=key.encrypt(role, name, request.value))

    def _decrypt(self, role: str, name: str, secret: Secret) -> bytes:
        return self._keys.find(secret.key_id).decrypt(role, name, secret.ciphertext)

    def _reencrypt(self, key: SecretsKey) -> Iterator[EncryptedSecret]:
        """Yield one batch of the secrets that have another key. Those of a lost key are skipped."""
        size_bytes = 0
        for role, name, secret in self._applied().secrets.entries():
            if secret.key_id == key.id or secret.key_id not in self._keys.keys:
                continue
            try:
                value = self._decrypt(role, name, secret)
            except SecretsKeyError:
                continue
            yield EncryptedSecret(role, name, secret.version, key.encrypt(role, name, value))
            size_bytes += RECORD_BYTES + len(role) + len(name) + len(secret.ciphertext)
            if size_bytes > BATCH_BYTES:
                return
