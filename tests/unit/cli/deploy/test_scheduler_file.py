"""The file of `quorate scheduler`: its flags, its errors, and the checks of `doctor`."""

import socket

import pytest

from protocol.messages.operator import FrameworkView
from protocol.support.private_files import replace_private
from quorate.cli.commands.deploy.config_check import check_file
from quorate.cli.commands.deploy.scheduler_checks import check_leaders
from quorate.cli.commands.scheduler.replicas import prepare_replicas
from quorate.schedulers.kinds import KINDS


@pytest.fixture
def write(tmp_path):
    replace_private(tmp_path / "credentials", "scheduler 0123456789abcdef0123456789abcdef\n")

    def write(text):
        path = tmp_path / "scheduler.toml"
        common = f'masters = ["m1:7000", "m2:7000"]\ncredentials = "{tmp_path}/credentials"\n'
        path.write_text(common + text)
        return str(path)

    return write


def problems(path, **options):
    return [each.text for each in check_file(path, **options)[1].checks if each.status != "ok"]


def test_every_kind_is_enabled_by_default_with_its_ports_and_open_roles(write):
    replicas = prepare_replicas(write('listen = "::"\nmetrics = "127.0.0.1"\n'))
    for kind, replica in zip(KINDS.values(), replicas, strict=True):
        options = replica.options
        assert (options.name, options.lease_s) == (kind.name, kind.lease_s)
        assert options.listen == f"[::]:{kind.port}"
        assert options.metrics == f"127.0.0.1:{kind.metrics_port}"
        assert options.target.masters == ("m1:7000", "m2:7000")
        assert options.takes_up_roles


def test_table_overrides_the_common_settings(write):
    text = 'kinds = ["cron", "batch"]\nlease = 7\n[cron]\nlease = "1m"\nroles = ["web", "data"]\n'
    cron, batch = (each.options for each in prepare_replicas(write(text)))
    assert (cron.lease_s, cron.roles, cron.takes_up_roles) == (60, ("web", "data"), False)
    assert (batch.lease_s, batch.takes_up_roles) == (7, True)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('kinds = ["service"]', "'service' is not a kind of scheduler; the kinds are services, "),
        ("kinds = []", "kinds: expected a list"),
        ("[corn]", "'corn' is not a kind"),
        ("cron = 1", "cron: expected a table"),
        ('name = "x"', "name: each kind needs its own"),
        ('listen = "0.0.0.0:80"', "listen: expected a host without a port"),
        ('webhook = "https://h"', "webhook: unknown setting; `quorate service serve --help`"),
        ('[cron]\nwebhok = "https://h"', "cron.webhok: unknown setting; did you mean webhook?"),
        ('[cron]\nwebhook = "ftp://h"', "cron: --webhook: "),
        ("[cron]\nwebhook = true", "cron.webhook: expected a string or a number"),
        ('require_tls = "no"', "require_tls: expected true or false"),
        ('[batch]\nlease = "soon"', "batch.lease: "),
        ('roles = ["a//b"]', "roles: role 'a//b' is not valid"),
        ('[cron]\nlisten = "here"', "cron.listen: "),
        ('[cron]\nlisten = "127.0.0.1:8080"', "the address 127.0.0.1:8080 is used twice"),
        ('[cron]\nname = "batch"', "the name batch is used twice"),
        ('listen = "0.0.0.0"', "other hosts can send secrets to services, cron, batch, "),
        ("[batch]\nno_http_auth = true", "every client has the permissions of batch"),
        ('[cron]\ncredentials = "/missing"', "credentials file /missing cannot be read"),
    ],
)
def test_config_check_names_the_faulty_setting(write, text, expected):
    [problem] = problems(write(text))
    assert problem.startswith(expected)


def test_doctor_reports_the_replicas_that_do_not_run_on_this_host(write):
    with socket.create_server(("127.0.0.1", 0)) as up, socket.socket() as down:
        down.bind(("127.0.0.1", 0))
        tables = "".join(
            f'[{name}]\nlisten = "127.0.0.1:{each.getsockname()[1]}"\n'
            for name, each in (("cron", up), ("batch", down))
        )
        path = write(f'kinds = ["cron", "batch"]\n{tables}')
        assert problems(path) == []
        assert problems(path, probes=True) == ["not running on this host: batch"]


def test_doctor_reports_a_scheduler_without_a_leader():
    cron = FrameworkView(name="cron", state="connected")
    assert [each.status for each in check_leaders([cron])] == ["ok"]
    [check] = check_leaders([cron, FrameworkView(name="batch", state="disconnected")])
    assert (check.status, check.text) == ("error", "no replica is running: batch")
