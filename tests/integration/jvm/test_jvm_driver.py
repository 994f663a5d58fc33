"""Frameworks that were compiled against a Mesos jar run with the JVM driver before that jar."""

import os
import signal
import subprocess
import zipfile
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.clusters import COMMAND_S_MAX
from tests.support.jvm import SMALL_JVM, compile_java, driver_jar, mesos_class_path
from tests.support.mesos import mesos_cluster, request
from tests.support.secure_cluster import add_user
from tests.support.spark import SPARK_3, running_application, spark_home, wait_until_no_task_runs
from tests.support.third_party import CACHE

SOURCES = sorted(Path(__file__).parent.glob("*.java"))
EXCHANGE = ["TASK_RUNNING reconciled", "message echo [0, -1, 10]", "TASK_KILLED", "DRIVER_STOPPED"]
CALLBACKS = ["registered", "TASK_RUNNING echo task", *EXCHANGE]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with mesos_cluster(tmp_path_factory.mktemp("jvm"), anonymous="framework") as running:
        yield running


def java(*arguments, version="1.11.0"):
    if version == "shaded":
        mesos = str(next(spark_home(SPARK_3).glob("jars/mesos-*-shaded-protobuf.jar")))
    else:
        mesos = mesos_class_path(version)
    user = ["-Duser.name=nobody"] if os.geteuid() == 0 else []
    class_path = f"{driver_jar()}:{mesos}:{compile_java(mesos, *SOURCES)}"
    return ["java", *SMALL_JVM, *user, "-cp", class_path, *arguments]


def lines_of(command, **environment):
    result = subprocess.run(
        command,
        capture_output=True,
        text=True,
        env=os.environ | environment,
        timeout=COMMAND_S_MAX,
        check=False,
    )
    print(result.stderr)
    assert result.returncode == 0
    return result.stdout.splitlines()


def test_command_prints_a_java_8_jar_that_does_not_link_against_protobuf(cluster, monkeypatch):
    jar = driver_jar()
    monkeypatch.setenv("XDG_CACHE_HOME", str(CACHE))
    assert cluster.quorate("jvm-driver").stdout == f"{jar}\n"
    with zipfile.ZipFile(jar) as archive:
        classes = [archive.read(name) for name in archive.namelist() if name.endswith(".class")]
    assert {int.from_bytes(each[6:8]) for each in classes} == {52}
    assert not any(b"google/protobuf" in each for each in classes)


@pytest.mark.parametrize(
    ("version", "mode"),
    [
        ("1.11.0", "implicit"),
        pytest.param("1.0.0", "explicit", marks=pytest.mark.long),
        pytest.param("shaded", "implicit", marks=pytest.mark.long),
    ],
)
def test_scheduler_and_executor_exchange_a_task_and_messages(cluster, version, mode):
    assert lines_of(java("EchoScheduler", cluster.gateways[0], mode, version=version)) == CALLBACKS
    wait_until_no_task_runs(cluster)


def test_state_is_stored_in_the_log_with_versions(cluster):
    assert lines_of(java("StateProgram"), QUORATE_STATE_MASTERS=cluster.gateways[0]) == [
        "absent 0 false",
        "fetched [0, -1]",
        "stale null false",
        "listed true",
        "expunged true false",
        "stored again true",
        "too large true",
        "memory 4",
    ]
    assert cluster.quorate("state", "get", "mesos/inventory", "kept").stdout.strip() == "value"


@pytest.mark.parametrize("query", ["key=a&version=0", "space=s&key=a", "space=s&key=%0A&version=0"])
def test_invalid_state_request_is_refused(cluster, query):
    assert request(cluster.gateways[0], "PUT", f"/quorate/state?{query}", b"x")[0] == 400


@pytest.mark.parametrize(
    ("masters", "expected"),
    [("zk://127.0.0.1:1/mesos", "replace the zk:// URL"), ("a:b", "is not a valid address")],
)
def test_unusable_address_reaches_the_error_callback(masters, expected):
    error, status = lines_of(java("EchoScheduler", masters, "implicit"))
    assert expected in error
    assert status == "DRIVER_ABORTED"


@pytest.mark.long
def test_scheduler_reregisters_after_the_gateway_is_killed(cluster, tmp_path):
    command = java("EchoScheduler", cluster.gateways[0], "reconnect")
    with running_application(tmp_path, command, dict(os.environ)) as scheduler:
        scheduler.expect("TASK_RUNNING")
        os.kill(cluster.gateway_pid(), signal.SIGKILL)
        lines = scheduler.finish().splitlines()
    expected = ["registered", "disconnected", "reregistered", *EXCHANGE]
    assert [line for line in lines if line in expected] == expected


@pytest.mark.long
def test_driver_authenticates_over_tls(tmp_path):
    authority = Authority(tmp_path)
    server = authority.issue("gateway")
    settings = (f"http_tls_cert={server.tls_cert}", f"http_tls_key={server.tls_key}")
    with mesos_cluster(
        tmp_path / "cluster", settings=settings, anonymous="", is_secure=True
    ) as secure:
        user = add_user(secure, "data-team", "developer", "*", os_users=["*"])
        secret = Path(user.credentials).read_text().split()[1]
        masters = f"https://{secure.gateways[0]}"
        trust = {"LIBPROCESS_SSL_CA_FILE": authority.path}
        command = java("EchoScheduler", masters, "implicit", "data-team")
        assert lines_of([*command, secret], **trust) == CALLBACKS
        error, status = lines_of([*command, "wrong"], **trust)
        assert ("HTTP 401" in error, status) == (True, "DRIVER_ABORTED")
        login = {"QUORATE_STATE_PRINCIPAL": "data-team", "QUORATE_STATE_SECRET": secret}
        state = lines_of(java("StateProgram"), QUORATE_STATE_MASTERS=masters, **login, **trust)
        assert "fetched [0, -1]" in state
