"""A small real cluster that requires TLS and enforces rules, as `quorate dev` starts it."""

import asyncio
import subprocess
import sys
from contextlib import contextmanager

from protocol.messages.operator import AddUser, Done, GrantAccess
from protocol.messages.values import AccessRule
from protocol.security.directory import make_secret_verifier
from protocol.support.private_files import replace_private
from quorate.cli.client import ask
from quorate.cli.commands.deploy.init import new_secret
from quorate.cli.target import Target
from tests.support.clusters import COMMAND_S_MAX, running_cluster


@contextmanager
def secure_cluster(directory, masters=1, agents=1, settings=(), **options):
    """Yield a `Cluster` whose commands run as the administrator `operator`.

    Its agents have joined with a token. `options` are those of `EmbeddedCluster`.
    """
    options.setdefault("resources", "cpus:4;mem:2GiB;disk:1GiB")
    with running_cluster(masters, agents, directory, settings, is_secure=True, **options) as up:
        yield up


def add_user(cluster, name, actions="", role="", os_users=()):
    """Add a principal with one rule, such as `developer` in `web`, and return its `Target`."""
    embedded, secret = cluster.embedded, new_secret()
    requests = [AddUser(name=name, verifier=make_secret_verifier(secret))]
    if actions:
        rule = AccessRule(name, tuple(actions.split(",")), role, tuple(os_users))
        requests.append(GrantAccess(rule=rule))
    for request in requests:
        asyncio.run(ask(embedded.target, request, Done))
    path = embedded.directory / f"{name}.credentials"
    replace_private(path, f"{name} {secret}\nrequire_tls = true\n")
    return Target(embedded.addresses, str(path))


def quorate_as(cluster, user, *arguments):
    """Run a command to its end with the credentials that `add_user` returned."""
    return subprocess.run(
        [sys.executable, "-m", "quorate.cli", *arguments],
        capture_output=True,
        text=True,
        env=cluster.environment() | {"QUORATE_CREDENTIALS": user.credentials},
        timeout=COMMAND_S_MAX,
        check=False,
    )
