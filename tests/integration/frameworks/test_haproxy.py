"""One app cannot keep the real HAProxy from serving the others."""

import contextlib
import socket
import subprocess

import pytest

from quorate.cli.commands.service.haproxy_file import HaproxyFile
from quorate.cli.dev.processes import free_ports
from quorate.cli.target import CommandError
from schedulers.services.discovery.haproxy import ports_in, render_config
from schedulers.services.discovery.records import Backend, Endpoint, Listing
from tests.support.clusters import wait_for
from tests.support.runtimes import find_program

HOST = "127.0.0.1"


@pytest.fixture
def haproxy():
    return find_program("haproxy") or pytest.skip("haproxy is not unpacked")


def endpoint(service, port, *backends):
    return Endpoint(service, 0, "", "tcp", port, {}, backends)


def reaches(port, server):
    """Return whether a connection to a service port arrives at this server."""
    with contextlib.suppress(OSError), socket.create_connection((HOST, port), 1) as client:
        client.sendall(b"%d" % port)
        with server.accept()[0] as connection:
            return connection.recv(16) == b"%d" % port
    return False


def test_app_whose_port_is_taken_is_left_out_until_the_port_is_free(haproxy, tmp_path):
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server((HOST, 0)))
        server.settimeout(1)
        squatter = stack.enter_context(socket.create_server((HOST, 0)))
        backend, taken = Backend("task", *server.getsockname()), squatter.getsockname()[1]
        first, second = free_ports(2)
        apps = [endpoint("/shop", first, backend), endpoint("/other", taken, backend)]
        config = tmp_path / "haproxy.cfg"
        config.write_text(render_config(apps, HOST))  # The port was taken after this was written.
        (report,) = HaproxyFile(config, HOST, "").update(Listing("1", tuple(apps)))
        assert f"/other at port {taken}" in report and "uses that port" in report
        balancer = stack.enter_context(subprocess.Popen([haproxy, "-W", "-db", "-q", "-f", config]))
        stack.callback(balancer.terminate)
        wait_for(lambda: reaches(first, server), "the first app")

        config.unlink()  # HAProxy's own listener is recognized even without the file.
        file = HaproxyFile(config, HOST, f"kill -USR2 {balancer.pid}")
        listing = Listing("2", (*apps, endpoint("/new", second, backend)))
        assert file.update(listing) == [report]
        wait_for(lambda: reaches(second, server), "the app that was added")
        squatter.close()
        assert file.update(listing) == []
        assert ports_in(config.read_text()) == {first, second, taken}


def test_no_value_of_an_endpoint_makes_the_configuration_invalid(haproxy, tmp_path):
    hosts = ("a:b", ":::", "", "fd00::2", "10.0.0.1 backup")
    apps = [
        endpoint("/a", 1001, Backend("t 1", HOST, 1), Backend("t\t1", HOST, 2)),
        endpoint("/b", 1002, Backend("", HOST, 1), Backend("t", HOST, 70_000)),
        endpoint("/c", 1003, *(Backend(f"t{n}", host, 1) for n, host in enumerate(hosts))),
        endpoint("/a", 1001),
        endpoint("/d", 70_000),
    ]
    (config := tmp_path / "haproxy.cfg").write_text(render_config(apps, HOST))
    checked = subprocess.run([haproxy, "-c", "-f", config], capture_output=True, check=False)
    assert checked.returncode == 0, checked.stderr
    assert config.read_text().count("bind ") == 3


@pytest.mark.parametrize("has_loaded", [False, True])
def test_listener_that_makes_the_reload_fail_is_found_and_left_out(tmp_path, has_loaded):
    config = tmp_path / "haproxy.cfg"
    file = HaproxyFile(config, HOST, f"! grep -q :1005 {config}", checks_ports=False)
    apps = tuple(endpoint(f"/app{port}", port) for port in range(1000, 1008))
    if has_loaded:
        file.update(Listing("1", apps[:2]))
    for _ in range(2):
        (report,) = file.update(Listing("2", apps))
        assert "/app1005" in report
        assert ports_in(config.read_text()) == set(range(1000, 1008)) - {1005}


def test_reload_command_that_always_fails_is_an_error_and_blames_no_app(tmp_path):
    file = HaproxyFile(tmp_path / "haproxy.cfg", HOST, "false", checks_ports=False)
    with pytest.raises(CommandError, match="--haproxy-reload failed"):
        file.update(Listing("1", (endpoint("/a", 1001), endpoint("/b", 1002))))
    assert ports_in(file.path.read_text()) == {1001, 1002}
