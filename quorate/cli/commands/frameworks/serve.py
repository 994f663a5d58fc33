"""Run one replica of a framework's scheduler in the foreground."""

import asyncio
import contextlib
import re
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, TypeVar

import uvloop

from observability import logs
from observability.metrics.schedulers import Sample
from protocol.credentials import Credentials
from protocol.errors import Denied
from protocol.messages.framework import Revocable
from protocol.messages.values import Label
from protocol.parsing.addresses import parse_address
from protocol.security import delegation
from protocol.security.handshake import WRONG_SECRET
from protocol.security.kerberos import KerberosError
from protocol.security.tls_settings import TlsError, TlsSettings
from protocol.support.library_logging import log
from protocol.support.stop_signals import handle_stop_signals, ignore_hangup_during_startup
from protocol.transport.reconnecting_client import explain_wrong_secret
from quorate.cli.commands.frameworks.options import ServeOptions
from quorate.cli.target import CommandError, MisuseError
from quorate.schedulers.kinds import Kind
from rlog.client import Refusal
from schedulers.identity import Framework, load_secrets
from schedulers.sdk import DeclarativeScheduler, Replica, Term
from schedulers.sdk.http import LocalRoute, Route, listen, serve_replica
from schedulers.sdk.http.server import listener_settings
from schedulers.sdk.metrics import metrics_security, serve_metrics

S = TypeVar("S", bound=DeclarativeScheduler)


@dataclass(frozen=True, slots=True)
class PreparedReplica:
    """A replica whose flags have been validated. `serve` runs it."""

    options: ServeOptions
    serve: Callable[[], None]

    def tls(self) -> TlsSettings:
        """Return the settings of its listeners. Raises: ValueError."""
        return _listener_settings(self.options.tls, _framework_of(self.options).credentials)

    def file_problems(self) -> list[str]:
        """Return the faults of its credentials and certificates."""
        try:
            _framework_of(self.options).identify()
            return metrics_security(self.tls()).tls_file_problems()
        except ValueError as error:
            return [str(error)]


_prepared: ContextVar[list[PreparedReplica] | None] = ContextVar("prepared", default=None)


@contextlib.contextmanager
def preparing_only() -> Iterator[list[PreparedReplica]]:
    """Make the `serve` command of a built-in kind add its replica to the list, and return."""
    prepared: list[PreparedReplica] = []
    token = _prepared.set(prepared)
    try:
        yield prepared
    finally:
        _prepared.reset(token)


def run_kind(
    kind: Kind,
    options: ServeOptions,
    make_scheduler: Callable[[Term], S],
    labels: Sequence[Label] = (),
) -> None:
    """Serve a built-in scheduler, as `run_scheduler` does."""
    routes, samples = kind.routes(), kind.samples()
    serve = partial(
        run_scheduler,
        options,
        make_scheduler,
        routes,
        kind=kind.name,
        samples=samples,
        labels=labels,
    )
    if (prepared := _prepared.get()) is None:
        serve()
    else:
        prepared.append(PreparedReplica(options, serve))


def run_scheduler(
    options: ServeOptions,
    make_scheduler: Callable[[Term], S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    *companions: Callable[[Replica[S]], Coroutine[Any, Any, None]],
    kind: str = "",
    samples: Callable[[S], Iterable[Sample]] = lambda _: (),
    labels: Sequence[Label] = (),
) -> None:
    """Serve until SIGTERM or SIGINT. Tasks keep running afterwards.

    Each companion runs beside the replica, whether it leads or not. Its exception ends the process.
    `kind` names the API for the console, and `samples` reads a leader's metrics. `labels` are
    added to the framework.
    Raises: CommandError, OSError.
    """
    ignore_hangup_during_startup()
    logs.configure(options.log_format, scheduler=options.name)
    labels = [*labels, *([Label(delegation.KIND_LABEL, kind)] if kind else [])]
    try:
        uvloop.run(_serve(options, make_scheduler, routes, companions, labels, samples))
    except (TlsError, KerberosError) as error:
        raise MisuseError(_with_flag_names(str(error))) from None
    except (Denied, Refusal) as error:
        message = f"the masters refused the scheduler {options.name}: {error}"
        if isinstance(error, Refusal) and error.reason == "OTHER_OWNER":
            message += "; pass the owner as --principal, or choose another --name"
        elif isinstance(error, Denied) and error.code == WRONG_SECRET:
            message += f"; {explain_wrong_secret(options.target.credentials)}"
        raise CommandError(message) from None


async def _serve(
    options: ServeOptions,
    make_scheduler: Callable[[Term], S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    companions: Sequence[Callable[[Replica[S]], Coroutine[Any, Any, None]]],
    labels: Sequence[Label],
    samples: Callable[[S], Iterable[Sample]],
) -> None:
    try:
        framework = _framework_of(options)
        listener = listen(options.listen, options.advertise)
        replica = Replica(
            framework,
            make_scheduler,
            address=listener.address,
            lease_s=options.lease_s,
            takes_up_roles=options.takes_up_roles,
        )
    except ValueError as error:
        raise MisuseError(str(error)) from None
    for label in labels:
        replica.add_label(label.name, label.value)
    tls = _listener_settings(options.tls, framework.credentials)
    if not options.authenticates and not framework.credentials.is_insecure:
        log.warning("with --no-http-auth, every client has the scheduler's permissions")
    if options.metrics:
        try:
            host, port = parse_address(options.metrics)
        except ValueError as error:
            raise MisuseError(f"--metrics: {error}") from None
        companions = (*companions, partial(serve_metrics, host, port, tls, samples))
    stop = asyncio.Event()
    handle_stop_signals(lambda _: stop.set(), survives_hangup=True)
    serving = serve_replica(replica, routes, listener, authenticates=options.authenticates, tls=tls)
    coroutines = (serving, stop.wait(), *(each(replica) for each in companions))
    tasks = [asyncio.ensure_future(each) for each in coroutines]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    for task in tasks:
        with contextlib.suppress(asyncio.CancelledError):
            task.result()


def _framework_of(options: ServeOptions) -> Framework:
    """Raises: ValueError."""
    target = options.target
    return Framework(
        options.name,
        ",".join(target.masters),
        options.roles,
        principal=options.principal,
        revocable=Revocable.TAKEN if options.takes_revocable else Revocable.REFUSED,
        credentials=load_secrets(target.credentials, is_insecure=target.is_insecure),
    )


def _listener_settings(flags: TlsSettings, credentials: Credentials) -> TlsSettings:
    inherited = listener_settings(credentials)
    if flags == TlsSettings():
        return inherited
    require_tls = flags.require_tls or inherited.require_tls
    return replace(flags, require_tls=require_tls, tls_ca=flags.tls_ca or inherited.tls_ca)


def _with_flag_names(message: str) -> str:
    """Replace the names of TLS settings in an error by the flags of `serve`."""

    def flag(name: re.Match[str]) -> str:
        prefix = "--" if name[0] in ("tls_ca", "kerberos_keytab") else "--http-"
        return prefix + name[0].replace("_", "-")

    names = r"(?<!\S)(tls_(ca|cert|key|client_auth)|kerberos_keytab)(?=:| )"
    return re.sub(names, flag, message)
