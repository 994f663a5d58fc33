"""Implementation of `quorate secret add-key` and `rotate-key`."""

import os
import sys

from protocol.errors import Unavailable
from protocol.messages.operator import Done, RotateSecretsKey, SecretsKeys, ShowSecretsKeys
from protocol.parsing.text_files import expand_home
from protocol.security.secrets_key import (
    KEYS_MAX,
    SecretsKeyError,
    load_key_file,
    new_key_entry,
    new_key_file,
)
from protocol.support.private_files import open_private
from protocol.support.text import count_of
from protocol.transport.operator_client import DEADLINE_S, OperatorClient
from quorate.cli.client import connect, identify, query_all_masters, run, send_over
from quorate.cli.target import CommandError, MisuseError, Target


def add_key(file: str) -> None:
    """Append a key in place, so that the file keeps its owner. Raises: CommandError, OSError."""
    path = expand_home(file)
    is_new = not os.path.lexists(path)
    try:
        if not is_new and len(load_key_file(path)) >= KEYS_MAX:
            raise MisuseError(f"{file} has {KEYS_MAX} keys; delete the unused ones first")
    except SecretsKeyError as error:
        raise MisuseError(f"the file is not a key file: {error}") from None
    with open(path, "x" if is_new else "a", encoding="ascii", opener=open_private) as opened:
        opened.write(new_key_file() if is_new else f"\n{new_key_entry()}")
        opened.flush()
        os.fsync(opened.fileno())
    step = "name it in the setting `secrets_key`" if is_new else "run `quorate secret rotate-key`"
    sys.stdout.write(
        f"added key {list(load_key_file(path))[-1]} to {file}; "
        f"copy the file to every master, and {step}\n"
    )


def rotate_key(target: Target) -> None:
    """Re-encrypt all secrets. An interrupted rotation can be repeated. Raises: CommandError."""
    run(_rotate(target))


async def _rotate(target: Target) -> None:
    key_id = await _find_common_key(target)
    client = await connect(target)
    try:
        others: dict[str, int] | None = None  # The number of secrets under each other key.
        while others != {}:
            await send_over(client, RotateSecretsKey(key_id=key_id), Done)
            uses = (await send_over(client, ShowSecretsKeys(), SecretsKeys)).uses
            before, others = others, {u.key_id: u.secrets for u in uses if u.key_id != key_id}
            if others == before:
                raise CommandError(
                    f"the masters cannot decrypt {count_of(sum(others.values()), 'secret')} of key "
                    f"{', '.join(others)}; put that key back into the key file, or set or remove "
                    "these secrets (`quorate secret list -o json` shows each secret's key)"
                )
    finally:
        await client.close()
    sys.stdout.write(
        f"key {key_id} now encrypts {count_of(sum(each.secrets for each in uses), 'secret')}; "
        "only earlier backups need the older keys\n"
    )


async def _find_common_key(target: Target) -> str:
    """Return the newest key, if it is the same on every master. Raises: CommandError."""
    newest = {}
    for master in await query_all_masters(target):
        if master.member != "removed":
            newest[master.address] = await _read_newest_key(target, master.address)
    if len(set(newest.values())) != 1:
        listed = ", ".join(f"{address} has {key_id}" for address, key_id in newest.items())
        raise CommandError(
            f"the masters' newest keys differ: {listed}; copy one key file to all of them"
        )
    return next(iter(newest.values()))


async def _read_newest_key(target: Target, address: str) -> str:
    try:
        client = await OperatorClient.connect_agent(address, identify(target), DEADLINE_S)
    except Unavailable:
        raise CommandError(
            f"master {address} does not respond, so its key file cannot be checked; start it first"
        ) from None
    try:
        keys = await send_over(client, ShowSecretsKeys(), SecretsKeys)
    finally:
        await client.close()
    if keys.problem or not keys.key_ids:
        problem = keys.problem or "`secrets_key` is not set"
        raise CommandError(f"master {address} has no usable key file: {problem}")
    return keys.key_ids[-1]
