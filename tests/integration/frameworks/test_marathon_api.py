"""`quorate service serve` on a real master and a real agent, with the PyPI client `marathon`."""

import importlib.metadata
import os
import shutil
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from protocol.credentials import load_credentials
from quorate.cli.dev.processes import free_ports
from tests.support.clusters import running_cluster, wait_for
from tests.support.containers import needs_root
from tests.support.effort import effort
from tests.support.images import build, files_of
from tests.support.rootfs import make_root

SCRIPT = Path(__file__).with_name("marathon_client.py")
SMALL = {"cpus": 0.05, "mem": 64}
SECRET = "a 'quoted' $value"
SERVER = '/usr/bin/python3 -m http.server --bind 127.0.0.1 "$PORT_HTTP"'
SLEEP = "while :; do sleep 1; done"


class Api:
    def __init__(self, cluster, port):
        credentials = load_credentials(cluster.embedded.target.credentials)
        self.url, self.login = (
            f"http://127.0.0.1:{port}",
            ("operator", credentials.secret_of("operator")),
        )
        self.http = httpx.Client(base_url=self.url, auth=self.login, trust_env=False, timeout=60)

    def is_up(self):
        try:
            return self.http.get("/v2/info").is_success
        except httpx.TransportError:
            return False

    def apply(self, definition):
        """Deploy a definition, and return the first instance of the service."""
        started = self.http.post("/v2/quorate/apply", json=definition)
        assert started.is_success, started.text
        path = f"/v2/quorate/deployments/{started.json()['deploymentId']}"
        wait_for(lambda: self.http.get(path).json()["endedAt"], "the end of the deployment")
        assert self.http.get(path).json()["state"] == "succeeded", self.http.get(path).text
        return self.http.get(f"/v2/quorate/services{definition['id']}").json()["members"][0]

    def run_client(self, python):
        environment = os.environ | {"no_proxy": "127.0.0.1"}
        command = [python, SCRIPT, self.url, *self.login]
        ran = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
        assert ran.returncode == 0, ran.stderr
        return ran.stdout


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    secrets = tmp_path_factory.mktemp("secrets")
    (secrets / "key").write_text(SECRET)
    settings = [f"agents.secrets_dir={secrets}"]
    with running_cluster(1, 1, tmp_path_factory.mktemp("marathon"), settings) as cluster:
        (port,) = free_ports(1)
        cluster.start("service", "serve", "--listen", f"127.0.0.1:{port}")
        started = Api(cluster, port)
        with started.http:
            wait_for(started.is_up, "the scheduler")
            yield started


def fetch(instance, path):
    url = f"http://127.0.0.1:{instance['ports']['http']}/{path}"
    return httpx.get(url, trust_env=False, timeout=60).text


def test_the_marathon_client_works(api):
    assert "flat definitions work" in api.run_client(sys.executable)


@pytest.mark.skipif(not effort(False, True), reason="installs Python 3.9; run with --long")
@pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba for Python 3.9")
def test_the_marathon_client_sends_nested_models_on_an_older_python(api, tmp_path):
    prefix, version = tmp_path / "python", importlib.metadata.version("marathon")
    python = prefix / "bin/python"
    subprocess.run(
        ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "python=3.9", "pip"],
        check=True,
    )
    subprocess.run([python, "-m", "pip", "install", "-q", f"marathon=={version}"], check=True)
    assert "nested definitions work" in api.run_client(python)


def test_an_app_gets_its_secrets_and_keeps_its_volume(api):
    volumes = [
        {"containerPath": "data", "persistent": {"size": 1}},
        {"containerPath": "conf/key", "secret": "key"},
    ]
    app = SMALL | {
        "id": "/files",
        "cmd": f'echo "$COLOR $KEY" >> "$MESOS_SANDBOX/data/starts"; exec {SERVER}',
        "secrets": {"key": {"source": "key"}},
        "container": {"type": "MESOS", "volumes": volumes},
        "portDefinitions": [{"name": "unused"}, {"name": "http"}],
        "healthChecks": [{"path": "/conf/key", "portIndex": 1, "intervalSeconds": 0.2}],
        "readinessChecks": [{"portName": "http", "intervalSeconds": 0.2}],
        "labels": {"QUORATE_STOP_DELAY_SECONDS": "0"},
    }
    for color in ("red", "blue"):
        instance = api.apply(app | {"env": {"COLOR": color, "KEY": {"secret": "key"}}})
    assert fetch(instance, "data/starts") == f"red {SECRET}\nblue {SECRET}\n"
    assert fetch(instance, "conf/key") == SECRET


def test_the_containers_of_a_pod_share_a_volume(api):
    writer = {
        "name": "writer",
        "exec": {"command": {"argv": ["sh", "-c", f'echo "$ENDPOINT_HTTP" > out/port; {SLEEP}']}},
        "volumeMounts": [{"name": "shared", "mountPath": "out"}],
        "healthCheck": {"exec": {"command": {"shell": "test -s out/port"}}, "intervalSeconds": 0.2},
    }
    server = {
        "name": "server",
        "exec": {"command": {"shell": f"exec {SERVER}"}},
        "volumeMounts": [{"name": "shared", "mountPath": "www/in"}],
        "endpoints": [{"name": "http", "hostPort": 0}],
        "healthCheck": {"tcp": {"endpoint": "http"}, "intervalSeconds": 0.2},
    }
    containers = [each | {"resources": SMALL} for each in (writer, server)]
    instance = api.apply({"id": "/pod", "containers": containers, "volumes": [{"name": "shared"}]})
    assert fetch(instance, "www/in/port") == f"{instance['ports']['http']}\n"


@needs_root
def test_a_docker_image_runs_with_its_entry_point(api, tmp_path, shelf):
    script = ["/bin/sh", "-c", f'touch "/$0"; {SLEEP}']
    build(shelf / "layout", [files_of(make_root(tmp_path / "root"))], Entrypoint=script)
    check = {"protocol": "COMMAND", "command": {"value": "test -e /word"}, "intervalSeconds": 0.2}
    container = {"type": "DOCKER", "docker": {"image": f"oci:{shelf}/layout:1"}}
    app = {"id": "/image", "args": ["word"], "container": container, "healthChecks": [check]}
    assert api.apply(SMALL | app)["isAvailable"]
