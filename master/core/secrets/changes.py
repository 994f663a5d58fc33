"""Sets, removes and re-encrypts secrets. The commands hold values only in encrypted form."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, TypeAlias

from master.core import events as of
from master.core.decision_builder import OperatorReply, Outcome
from master.core.secrets.records import ALL_ROLES, Secret, SecretStore
from master.core.settings import Settings
from master.core.state import State
from master.core.validation import check_role
from protocol.model.reasons import Reason
from protocol.model.task_files import check_secret_name
from protocol.support.decision import Decision, Refused
from protocol.support.text import count_of

# A top-level role shares these limits with its sub-roles, which a team can create at will.
ROLE_SECRETS_MAX, ROLE_BYTES_MAX = 1000, 4 << 20
# Every master keeps all secrets in memory and in each snapshot.
CLUSTER_SECRETS_MAX, CLUSTER_BYTES_MAX = 50_000, 64 << 20


@dataclass(frozen=True, slots=True)
class StoreSecret:
    """Set a secret. `refusal` is the reason why the master could not encrypt the value.

    The core returns that refusal, so that only an authorized caller learns it.
    """

    role: str
    name: str
    key_id: str = ""
    ciphertext: bytes = b""
    by: str = ""
    refusal: Refused | None = None


@dataclass(frozen=True, slots=True)
class DeleteSecret:
    """Remove a secret. Running tasks keep their copies."""

    role: str
    name: str


@dataclass(frozen=True, slots=True)
class ReplaceKey:
    """Make a key the current one, and replace some ciphertexts with those under that key."""

    key_id: str
    secrets: tuple[of.EncryptedSecret, ...] = ()
    refusal: Refused | None = None


SecretCommand: TypeAlias = StoreSecret | DeleteSecret | ReplaceKey


def describe_secret(role: str, name: str) -> str:
    """Return a phrase such as `secret db of role web`."""
    return f"secret {name} of {'all roles' if role == ALL_ROLES else f'role {role}'}"


def decide_store(state: State, command: StoreSecret, now_ns: int, settings: Settings) -> Outcome:
    """Refuses: BAD_ROLE, BAD_NAME, TOO_MANY, and the command's own refusal."""
    store, role, name = state.secrets, command.role, command.name
    if refused := _check_names(role, name) or command.refusal or _check_room(store, command):
        return refused
    subject, known = describe_secret(role, name), store.get(role, name)
    if known is not None and known.ciphertext == command.ciphertext:
        return Decision(reply=OperatorReply(f"{subject} is unchanged at version {known.version}"))
    version = store.versions_made + 1
    secret = of.EncryptedSecret(role, name, version, command.ciphertext)
    text = f"set {subject} to version {version}"
    text += "; running tasks keep the old value until they restart" if known else ""
    return Decision((of.SecretSet(secret, command.key_id, command.by),), reply=OperatorReply(text))


def decide_delete(state: State, command: DeleteSecret, now_ns: int, settings: Settings) -> Outcome:
    """Refuses: BAD_ROLE, BAD_NAME, UNKNOWN_SECRET."""
    role, name = command.role, command.name
    if refused := _check_names(role, name):
        return refused
    subject = describe_secret(role, name)
    if state.secrets.get(role, name) is None:
        return Refused(Reason.UNKNOWN_SECRET, f"there is no {subject}; see `quorate secret list`")
    return Decision((of.SecretRemoved(role, name),), reply=OperatorReply(f"removed {subject}"))


def decide_replace_key(
    state: State, command: ReplaceKey, now_ns: int, settings: Settings
) -> Outcome:
    """Skip the secrets that changed after the master had read them. Refuses: the command's own."""
    if command.refusal:
        return command.refusal
    store = state.secrets
    secrets = tuple(
        each
        for each in command.secrets
        if (known := store.get(each.role, each.name)) and known.version == each.version
    )
    reply = OperatorReply(f"encrypted {count_of(len(secrets), 'secret')} with key {command.key_id}")
    if not secrets and store.key_id in ("", command.key_id):
        return Decision(reply=reply)
    return Decision((of.SecretsReencrypted(command.key_id, secrets),), reply=reply)


def _check_names(role: str, name: str) -> Refused | None:
    if error := check_secret_name(name):
        return Refused(Reason.BAD_NAME, f"secret {name[:80]!r}: {error}")
    return None if role == ALL_ROLES else check_role(role)


def _check_room(store: SecretStore, command: StoreSecret) -> Refused | None:
    top, added_bytes = command.role.partition("/")[0], len(command.ciphertext)
    in_cluster, in_role = [added_bytes], [added_bytes]
    for role, name, secret in store.entries():
        if (role, name) != (command.role, command.name):
            in_cluster.append(len(secret.ciphertext))
            if role.partition("/")[0] == top:
                in_role.append(len(secret.ciphertext))
    owner = f"role {top} and its sub-roles" if top else "the secrets for all roles"
    for subject, sizes, count_max, bytes_max in (
        (owner, in_role, ROLE_SECRETS_MAX, ROLE_BYTES_MAX),
        ("the cluster", in_cluster, CLUSTER_SECRETS_MAX, CLUSTER_BYTES_MAX),
    ):
        if len(sizes) > count_max or sum(sizes) > bytes_max:
            text = (
                f"the limit for {subject} is {count_max} secrets with {bytes_max >> 20} MiB in "
                "all; remove some with `quorate secret remove`"
            )
            return Refused(Reason.TOO_MANY, text)
    return None


def apply_set(state: State, event: of.SecretSet) -> None:
    store, secret = state.secrets, event.secret
    stored = Secret(event.key_id, secret.ciphertext, secret.version, state.now_ns, event.by)
    store.by_role.setdefault(secret.role, {})[secret.name] = stored
    store.key_id = store.key_id or event.key_id
    store.versions_made = secret.version


def apply_removed(state: State, event: of.SecretRemoved) -> None:
    store = state.secrets
    del store.by_role[event.role][event.name]
    if not store.by_role[event.role]:
        del store.by_role[event.role]
    if not store.by_role:
        store.key_id = ""


def apply_reencrypted(state: State, event: of.SecretsReencrypted) -> None:
    store = state.secrets
    store.key_id = event.key_id
    for each in event.secrets:
        by_name = store.by_role[each.role]
        known = by_name[each.name]
        by_name[each.name] = replace(known, key_id=event.key_id, ciphertext=each.ciphertext)


DECIDE: dict[type, Callable[[State, Any, int, Settings], Outcome]] = {
    StoreSecret: decide_store,
    DeleteSecret: decide_delete,
    ReplaceKey: decide_replace_key,
}
APPLY: dict[type, Callable[[State, Any], None]] = {
    of.SecretSet: apply_set,
    of.SecretRemoved: apply_removed,
    of.SecretsReencrypted: apply_reencrypted,
}
