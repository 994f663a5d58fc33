"""The bootstrap file, which gives a cluster its first principals and join token.

The file is JSON and holds verifiers, not secrets. The masters apply it once, to a cluster that has
never had access control, and enforce the rules from then on.
"""

import msgspec

from protocol.model.access import validate_name
from protocol.model.identities import (
    TTL_NS_MAX,
    Bootstrap,
    BootstrapToken,
    is_token_id,
    validate_verifier,
)
from protocol.parsing.text_files import FileError, expand_home, read_stream
from protocol.support.settings import ConfigError

__all__ = ["Bootstrap", "BootstrapToken", "format_bootstrap", "load_bootstrap"]

BYTES_MAX = 64 << 10
SECOND_NS = 1_000_000_000


def format_bootstrap(bootstrap: Bootstrap) -> str:
    """Return the text of a bootstrap file."""
    return msgspec.json.format(msgspec.json.encode(bootstrap).decode()) + "\n"


def load_bootstrap(path: str) -> Bootstrap:
    """Read and validate a bootstrap file. Raises: ConfigError."""
    try:
        with open(expand_home(path), "rb") as file:
            text = read_stream(file, path, BYTES_MAX)
    except FileError as error:
        raise ConfigError(f"bootstrap file {error}") from None
    except OSError as error:
        raise ConfigError(f"bootstrap file {path} cannot be read: {error.strerror}") from None
    try:
        bootstrap = msgspec.json.decode(text.removeprefix("\ufeff"), type=Bootstrap)
        problem = _validate(bootstrap)
    except (msgspec.DecodeError, RecursionError) as error:
        problem = str(error)
    if problem:
        raise ConfigError(f"bootstrap file {path}: {problem}; `quorate init` writes a valid file")
    return bootstrap


def _validate(bootstrap: Bootstrap) -> str:
    problem = validate_name(bootstrap.admin) or validate_verifier(bootstrap.verifier)
    if (scheduler := bootstrap.scheduler) and not problem:
        problem = validate_name(scheduler.name) or validate_verifier(scheduler.verifier)
        if scheduler.name == bootstrap.admin:
            problem = "the administrator and the scheduler need different names"
    token = bootstrap.join_token
    if problem or token is None:
        return problem
    if not is_token_id(token.token_id):
        return f"{token.token_id[:40]!r} is not the id of a join token"
    if not 0 < token.ttl_s * SECOND_NS <= TTL_NS_MAX:
        return f"ttl_s must be 1 to {TTL_NS_MAX // SECOND_NS}"
    if not 0 <= token.uses_max < 2**32:
        return "uses_max must be 0 or a positive 32-bit number"
    return validate_verifier(token.verifier)
