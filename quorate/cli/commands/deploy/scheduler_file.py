"""Check the file of `quorate scheduler`, and whether its replicas run on this host."""

import socket
from collections.abc import Iterator, Sequence

from observability.diagnosis.results import error, ok, warning
from protocol.messages.operator import DiagnosticCheck
from protocol.model.scheduler_labels import is_loopback
from protocol.parsing.addresses import parse_address
from protocol.support.settings import ConfigError
from quorate.cli.commands.frameworks.serve import PreparedReplica
from quorate.cli.commands.scheduler.replicas import prepare_replicas

CONNECT_S = 2.0
WILDCARDS = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 - compared, not bound
SETTINGS_REMEDY = "correct the setting; docs/operations/schedulers.md describes the file"


def check_scheduler_file(
    path: str, files_remedy: str, *, reads_files: bool, probes: bool
) -> Iterator[DiagnosticCheck]:
    """Check the settings, then the files that they name, and with `probes` the listeners."""
    try:
        replicas = prepare_replicas(path)
    except ConfigError as problem:
        yield error("settings", str(problem).removeprefix(f"{path}: "), SETTINGS_REMEDY)
        return
    yield ok("settings", f"the settings of {_names(replicas)} are valid")
    if unchecked := [each for each in replicas if _is_open_to_all(each)]:
        text = f"every client has the permissions of {_names(unchecked)}"
        yield warning("security", text, "remove `insecure` and `no_http_auth`")
    if reads_files:
        problems = dict.fromkeys(each for replica in replicas for each in replica.file_problems())
        yield from (error("files", text, files_remedy) for text in problems)
        if not problems:
            yield ok("files", "the files that the settings name are valid")
        if not problems and (plain := [each for each in replicas if _accepts_plain_http(each)]):
            text = f"other hosts can send secrets to {_names(plain)} without TLS"
            yield warning("security", text, "set `require_tls = true`")
    if probes:
        yield _probe(replicas)


def _is_open_to_all(replica: PreparedReplica) -> bool:
    return replica.options.target.is_insecure or not replica.options.authenticates


def _accepts_plain_http(replica: PreparedReplica) -> bool:
    return not is_loopback(replica.options.listen) and not replica.tls().server_needs_tls


def _probe(replicas: Sequence[PreparedReplica]) -> DiagnosticCheck:
    down = []
    for replica in replicas:
        host, port = parse_address(replica.options.listen, 0)
        try:
            if port:
                socket.create_connection((WILDCARDS.get(host, host), port), CONNECT_S).close()
        except OSError:
            down.append(replica)
    if not down:
        return ok("schedulers", "the replicas on this host accept connections")
    remedy = "start them, or read their log with `journalctl -u quorate-scheduler`"
    return error("schedulers", f"not running on this host: {_names(down)}", remedy)


def _names(replicas: Sequence[PreparedReplica]) -> str:
    return ", ".join(each.options.name for each in replicas)
