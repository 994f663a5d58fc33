"""Read secrets from the user, and deliver new ones without ever losing them."""

import getpass
import os
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path

from protocol.credentials import SECRET_CHARS_MAX, Credentials, CredentialsError, parse_credentials
from protocol.errors import TimedOut
from protocol.messages.operator import Done
from protocol.parsing.text_files import FileError, expand_home, read_stream
from protocol.security.directory import ALL_ROLES
from protocol.support.private_files import replace_private, sync_directory
from quorate.cli.commands.access.requests import print_note, report
from quorate.cli.target import CommandError, MisuseError


@dataclass(frozen=True, slots=True)
class NewSecret:
    """The `content` of a secret's file, and its `key` and `value` in `-o json`.

    The value is empty if the user has chosen the secret, which then is not printed.
    """

    content: str = field(repr=False)
    key: str
    value: str = field(repr=False)


def read_secret(*, is_from_stdin: bool) -> str:
    """Return a secret from stdin, or from a prompt that does not echo. Raises: MisuseError."""
    if sys.stdin.isatty():
        secret = getpass.getpass("Secret: ").strip()
    elif not is_from_stdin:
        raise MisuseError("stdin is not a terminal; pass --secret-stdin or --credentials FILE")
    else:
        try:
            secret = read_stream(sys.stdin.buffer, "stdin", 8 * SECRET_CHARS_MAX).strip()
        except FileError as error:
            raise MisuseError(str(error)) from None
    if len(secret.split()) != 1:
        raise MisuseError("a secret must be one word, without the principal's name")
    try:
        parse_credentials(f"principal {secret}", "the secret")
    except CredentialsError as error:
        raise MisuseError(str(error)) from None
    return secret


def format_credentials(credentials: Credentials, principals: Iterable[str]) -> str:
    """Return a credentials file with these principals and the client's TLS settings."""
    lines = []
    for name in principals:
        roles = sorted(role.name.lower() for role in ALL_ROLES if credentials.may(name, role))
        listed = "" if len(roles) == len(ALL_ROLES) else f" {','.join(roles)}"
        lines.append(f"{name} {credentials.secret_of(name)}{listed}")
    return "".join(f"{line}\n" for line in (*lines, *credentials.tls.to_lines()))


def issue_secret(
    send: Callable[[], Done], secret: NewSecret, out: str, form: str, record: dict[str, object]
) -> None:
    """Send the change that makes a secret valid, and write the secret to `out` or to stdout.

    Raises: CommandError, OSError.
    """
    done = _send_and_store(send, secret.content, out)
    if out:
        report(replace(done, text=f"{done.text}; wrote {out}"), form, record | {"file": out})
    elif not secret.value:
        report(done, form, record)
    elif form == "json":
        report(done, form, record | {secret.key: secret.value})
    else:
        sys.stdout.write(secret.content)
        print_note(f"{done.text}; save the output with mode 600, because it is not shown again")


def _send_and_store(send: Callable[[], Done], content: str, out: str) -> Done:
    """Stage the file first, so that an unwritable path prevents the change.

    An uncertain outcome keeps both the old and the new secret.
    """
    path = Path(expand_home(out))
    staged = Path(f"{path}.new")
    if out:
        if os.path.lexists(staged):
            raise MisuseError(f"{staged} may hold a secret from an earlier attempt; move it away")
        try:
            replace_private(staged, content)
        except OSError as error:
            raise CommandError(f"cannot write {out}: {error.strerror}") from None
    try:
        done = send()
    except CommandError as error:
        if not isinstance(error.__context__, TimedOut):
            if out:
                staged.unlink()
            raise
        if not out:
            sys.stdout.write(content)
        where = f"in {staged}" if out else "in the output"
        raise CommandError(f"{error}; if the change was applied, its secret is {where}") from None
    if out:
        staged.replace(path)
        sync_directory(path.parent)
    return done
