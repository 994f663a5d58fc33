"""The YARN adapter's settings, start-up checks and decisions. The integration tests run Hadoop."""

import asyncio
import subprocess
from xml.etree import ElementTree

import httpx
import msgspec
import pytest

from schedulers.elastic.adapters.adapter import AdapterError, Endpoint, Node, Pending
from schedulers.elastic.adapters.yarn import YarnAdapter, YarnSettings
from schedulers.elastic.adapters.yarn.containers import choose_victims
from schedulers.elastic.adapters.yarn.rest import Amounts, Container
from schedulers.elastic.adapters.yarn.settings import RESOURCE_MANAGER_PORTS
from schedulers.elastic.sizes import Size

HEAD = Endpoint("head", {name: 100 + index for index, name in enumerate(RESOURCE_MANAGER_PORTS)})
NODE = Node("n1", "small", Size(1.5, 1024), Size(4, 4096), Endpoint("agent", {"web": 200}))


def make_adapter(home="/opt/hadoop", http=None, **settings):
    adapter = YarnAdapter("yarn", str(home), msgspec.convert(settings, YarnSettings), http)
    adapter.head, adapter.max_capacity = HEAD, Size(4, 4096)
    return adapter


def properties_in(text):
    return {each[0].text: each[1].text for each in ElementTree.fromstring(text)}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"filesystem": "namenode:8020"}, "write it as hdfs://HOST:PORT"),
        ({"ports": {"http": 8088}}, "its ports are client, scheduler, tracker, admin, web"),
        ({"ports": {"web": 8088, "admin": 8088}}, "the same number"),
        ({"properties": {"yarn.nodemanager.resource.memory-mb": 1}}, "use `profiles` for sizes"),
        ({"properties": {"yarn.resourcemanager.webapp.address": "a:1"}}, "the control plane sets"),
        ({"properties": {"yarn.scheduler.minimum-allocation-mb": "1g"}}, "positive whole number"),
        ({"properties": {"a": "\0"}}, "control character"),
        ({"node_manager": {"mem": 16}}, "node_manager.mem"),
    ],
)
def test_invalid_settings_are_refused(settings, message):
    with pytest.raises(msgspec.ValidationError, match=message):
        make_adapter(**settings)


def test_properties_reach_daemons_and_clients_as_text():
    text = "<a> & \"$(b)\" 'c'"
    adapter = make_adapter(properties={"my.text": text, "my.flag": True}, filesystem="hdfs://n:1")
    sites = (
        adapter.head_program().environment["HADOOP_SITE"],
        adapter.node_program(NODE).environment["HADOOP_SITE"],
        adapter.client_files()["mapred-site.xml"],
    )
    expected = {"my.text": text, "my.flag": "true", "fs.defaultFS": "hdfs://n:1"}
    assert all(properties_in(each).items() >= expected.items() for each in sites)


def start_head(directory, hadoop, java):
    """Run the start script with an empty jar and a `java` that only prints its arguments."""
    home, jdk = directory / "my hadoop", directory / "jdk"
    (home / "share/hadoop/yarn").mkdir(parents=True)
    (jdk / "bin").mkdir(parents=True)
    if hadoop:
        (home / f"share/hadoop/yarn/hadoop-yarn-server-nodemanager-{hadoop}.jar").touch()
    if java:
        script = f'[ "$1" = -version ] && echo \'openjdk version "{java}" 2024\' >&2 || echo "$@"'
        (jdk / "bin/java").write_text(f"#!/bin/sh\n{script}\n")
        (jdk / "bin/java").chmod(0o755)
    program = make_adapter(home).head_program()
    task = {"PATH": "/usr/bin:/bin", "HOST": "agent", "QUORATE_SANDBOX": str(directory)}
    environment = {**task, "JAVA_HOME": str(jdk), **program.environment}
    return subprocess.run(
        program.command, env=environment, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    ("hadoop", "java", "message"),
    [
        ("", "17.0.1", "Hadoop is not installed in"),
        ("2.10.2", "1.8.0_402", "Install Hadoop 3.3 or later"),
        ("3.4.2", "", "Java is not installed in"),
        ("3.4.2", "25", "Hadoop 3.4.2 needs Java 8 to 21"),
        ("3.5.0", "1.8.0_402", "is Java 8. Set JAVA_HOME"),
    ],
)
def test_start_names_a_missing_or_unsuitable_installation(tmp_path, hadoop, java, message):
    ran = start_head(tmp_path, hadoop, java)
    assert ran.returncode == 1
    assert message in ran.stderr.splitlines()[-1]


@pytest.mark.parametrize(("java", "opens_modules"), [("1.8.0_402", False), ("17.0.1", True)])
def test_only_java_with_modules_gets_module_options(tmp_path, java, opens_modules):
    ran = start_head(tmp_path, "3.4.2", java)
    assert ran.stdout.endswith(".ResourceManager\n"), ran.stderr
    assert ("--add-opens" in ran.stdout) == opens_modules


def call(responses, method, *arguments):
    """Call the adapter with a server that has these responses, by the last part of their path."""

    def respond(request):
        response = responses[f"{request.url.host}/{request.url.path.rpartition('/')[2]}"]
        return (
            response if isinstance(response, httpx.Response) else httpx.Response(200, json=response)
        )

    async def run():
        async with httpx.AsyncClient(transport=httpx.MockTransport(respond)) as http:
            return await getattr(make_adapter(http=http), method)(*arguments)

    return asyncio.run(run())


def registered(memory, vcores):
    """Return the responses for a registered node and for a larger one on the same host."""
    nodes = [
        {"id": "agent:201", "totalResource": {"memory": memory, "vCores": vcores}},
        {"id": "agent:301", "totalResource": {"memory": 8192, "vCores": 8}},
    ]
    return {"head/nodes": {"nodes": {"node": nodes}}, "agent/info": {"nodeInfo": nodes[0]}}


def test_request_for_a_host_counts_once_and_a_fraction_of_a_cpu_needs_no_resize():
    requests = [
        {"resourceName": name, "numContainers": 2, "capability": {"memory": 512, "vCores": 1}}
        for name in ("agent", "/default-rack", "*")
    ]
    responses = {
        "head/apps": {"apps": {"app": [{"id": "a1", "resourceRequests": requests}]}},
        **registered(1024, 1),
        "agent/apps": {"apps": None},
    }
    seen = call(responses, "observe", [NODE])
    assert seen.pending == [Pending(Size(1, 512), 2)]
    assert seen.nodes["n1"].capacity == NODE.capacity


def test_record_of_an_earlier_node_manager_is_not_taken_for_a_starting_node():
    responses = {
        "head/apps": {"apps": {}},
        **registered(1024, 1),
        "agent/info": httpx.Response(500),
    }
    assert call(responses, "observe", [NODE]).nodes == {}


@pytest.mark.parametrize(
    ("on_node", "is_drained"),
    [
        ({"apps": {"app": [{"id": "running"}]}}, False),
        ({"apps": {"app": [{"id": "finished"}]}}, True),
        (httpx.Response(503), False),
    ],
)
def test_drain_waits_for_applications_that_may_need_map_outputs(on_node, is_drained):
    responses = {
        "head/apps": {"apps": {"app": [{"id": "running"}]}},
        **registered(0, 0),
        "agent/apps": on_node,
    }
    assert call(responses, "drain", NODE) == is_drained


def test_refusal_is_reported_with_its_cause():
    with pytest.raises(AdapterError, match="with 401: Authentication required"):
        call({"head/apps": httpx.Response(401, text="Authentication\nrequired")}, "observe", [])


def test_newest_containers_are_ended_until_both_memory_and_cores_fit():
    containers = [Container(f"c{age}", "agent:201", 512, 1, 10 - age) for age in (3, 1, 2)]
    victims = choose_victims(containers, used=Amounts(2048, 4), capacity=Amounts(1536, 2))
    assert [each.container_id for each in victims] == ["c1", "c2"]
