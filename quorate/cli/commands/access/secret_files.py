"""Read secrets from the user, and deliver new ones without ever losing them."""

import getpass
import os
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from protocol.credentials import SECRET_CHARS_MAX, Credentials, CredentialsError, parse_credentials
from protocol.messages.operator import Done
from protocol.parsing.text_files import FileError, expand_home, read_stream
from protocol.security.directory import ALL_ROLES
from protocol.support.private_files import replace_private, sync_directory
from quorate.cli.target import CommandError, MisuseError, RefusedError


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


def deliver(send: Callable[[], Done], text: str, out: str) -> Done:
    """Send the change that makes a secret valid, and store the secret's `text` in the file `out`.

    The text is stored under another name first, so that an unwritable path prevents the change, and
    an uncertain outcome keeps both the old and the new secret. Without `out`, the caller prints the
    text after a success, and this function prints it if the outcome is uncertain.

    Raises: CommandError, OSError.
    """
    path = Path(expand_home(out))
    staged = Path(f"{path}.new")
    if out:
        if os.path.lexists(staged):
            raise MisuseError(f"{staged} may hold a secret from an earlier attempt; move it away")
        try:
            replace_private(staged, text)
        except OSError as error:
            raise CommandError(f"cannot write {out}: {error.strerror}") from None
    try:
        done = send()
    except CommandError as error:
        if isinstance(error, RefusedError | MisuseError) or "may still be applied" not in str(
            error
        ):
            if out:
                staged.unlink()
            raise
        if not out:
            sys.stdout.write(text)
        where = f"in {staged}" if out else "printed above"
        raise CommandError(f"{error}; if it was applied, the new secret is {where}") from None
    if out:
        staged.replace(path)
        sync_directory(path.parent)
    return done
