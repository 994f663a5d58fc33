"""Myriad's REST calls, and the refusal of definitions that cannot run."""

import asyncio

from quorate.testing import simulate
from schedulers.elastic.adapters.adapter import Observation, Pending
from schedulers.elastic.sizes import Size
from tests.unit.schedulers.elastic.harness import Elastic, count_tasks

JENKINS = {"url": "http://ci", "user": "admin", "token": "t"}
REFUSED = [
    ({"name": "My Pool"}, "name: use up to 40 lower-case letters"),
    (
        {"kind": "flink"},
        "kind: there is no adapter 'flink'; use one of dask, gitlab, jenkins, yarn",
    ),
    ({"hom": "/opt"}, "hom: this field is not known; did you mean home?"),
    ({"scaling": {"maxNodes": 3}}, "scaling.maxNodes: this field is not known; did you mean max_n"),
    ({"profiles": {"w": {"cpus": 1, "memory": 512}}}, "is not known; did you mean mem?"),
    ({"role": "other"}, "role: the scheduler lacks this role; use one of default"),
    ({"settings": {"prot": 1}}, "settings.prot: this field is not known; did you mean port?"),
    ({"scaling": {"profile": "huge"}}, "scaling.profile: there is no profile 'huge'; use one of"),
    ({"scaling": {"profile": "zero"}}, "scaling.profile: nodes of dask cannot grow"),
    ({"scaling": {"profile": "large"}}, "no suitable agent is that large"),
    ({"scaling": {"idle_s": "soon"}}, "scaling.idle_s: "),
    ({"scaling": {"min_nodes": 11}}, "scaling.min_nodes: it exceeds max_nodes"),
    ({"scaling": {"max_nodes": 10**9}}, "scaling.max_nodes: expected `int` <= 1000"),
    ({"command": "dask"}, "command: `kind` determines the programs"),
    ({"cpus": 1}, "cpus: cpus and mem define the default profile together"),
    ({"env": {"A": "1"}, "environment": {"A": "2"}}, "env: environment is set to a different"),
    ({"env": {"A=": "1"}}, "env: the task has an invalid variable"),
    ({"uris": [""]}, "uris: the task has an invalid URI"),
    ({"hostPaths": ["data"]}, "hostPaths: 'data': the path must be absolute"),
    ({"gpus": 8}, "no agent has gpus:8"),
    ({"constraints": "rack=r9"}, "no agent meets the constraints"),
    ({"constraints": ["rack LIKE ("]}, "constraints[0]: "),
    ({"settings": {"scheduler": {"mem": 10**6}}}, "settings: the head needs"),
    ({"settings": {"port": 8786}}, "needs ports:[8786-8786], but agent a1 has ports:[31000-"),
    ({"kind": "yarn", "settings": {"ports": {"web": 8088}}}, "the head needs ports:[8088-8088]"),
    ({"kind": "jenkins", "settings": JENKINS | {"url": "ci"}}, "url must be the server's address"),
    ({"kind": "jenkins", "settings": JENKINS | {"labels": {"x": "y"}}}, "there is no profile 'x'"),
]


def test_definitions_that_cannot_run_are_refused_and_change_nothing():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        for fields, expected in REFUSED:
            body = {"name": "pool", "kind": "Dask"} | fields
            response = await elastic.http.post("/v1/clusters", json=body)
            assert response.status_code == 400, fields
            assert expected in response.json()["message"]
        body = {"name": "Pool", "kind": "dask", "hom": "", "files": [{"path": "/proc/x"}]}
        details = (await elastic.http.post("/v1/clusters", json=body)).json()["details"]
        assert {each["path"] for each in details} == {"/name", "/hom", "/files"}
        assert await elastic.call("GET", "/v1/clusters") == []

    simulate(scenario, agents=1)


def test_definition_can_change_without_a_restart_except_for_its_installation():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        await elastic.create(scaling={"min_nodes": 1, "idle_s": "2m"}, environment={"THREADS": 2})
        await cluster.until(elastic.nodes)
        assert len(cluster.launches) == 2
        body = {"name": "pool", "kind": "model", "home": "/opt/other"}
        response = await elastic.http.post("/v1/clusters", json=body)
        assert response.status_code == 409
        assert response.json()["message"].startswith("home: this field cannot change")

    simulate(scenario, agents=1)


def test_myriad_calls_flex_nodes_and_services_and_report_them():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        flex = {"profile": "small", "instances": "2", "constraints": ["hostname LIKE a[2]"]}
        response = await elastic.http.put("/api/cluster/flexup", json=flex)
        assert response.status_code == 202
        service = {"serviceName": "history", "instances": 1}
        await elastic.call("PUT", "/api/cluster/flexupservice", service)
        await asyncio.sleep(6)
        assert [task.agent.name for task in elastic.nodes()] == ["a2"]
        state = await elastic.call("GET", "/api/state")
        counts = {"pendingTasks": 1, "stagingTasks": 0, "activeTasks": 2, "killableTasks": 0}
        assert {key: len(names) for key, names in state.items()} == counts
        config = await elastic.call("GET", "/api/config")
        assert config["profiles"]["medium"] == {"cpu": "4", "mem": "4096"}
        assert config["nmInstances"] == {"small": 2}

        assert await elastic.flex("down", profile="medium") == []
        assert await elastic.flex("down", constraints=["hostname LIKE a1"]) == []
        assert await elastic.flex("down", profile="small") == state["pendingTasks"]
        await elastic.call("PUT", "/api/cluster/flexdownservice", service)
        await cluster.until(lambda: not count_tasks(cluster, "pool-history"))

        await elastic.create("second")
        assert "?cluster=NAME" in (await elastic.http.get("/api/state")).json()["message"]
        path = "/api/framework/shutdown?cluster=pool"
        browsed = await elastic.http.get(path, headers={"user-agent": "Mozilla/5.0"})
        assert browsed.status_code == 405
        await elastic.call("GET", path)
        await cluster.until(lambda: list(elastic.scheduler.clusters) == ["second"])

    simulate(scenario, agents=2)


def test_work_that_can_never_fit_is_explained_and_starts_no_node():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        elastic.system.observe = lambda nodes: Observation({}, [Pending(Size(1, 4096))])
        await asyncio.sleep(6)
        (problem,) = (await elastic.status())["problems"]
        assert problem.startswith("work that needs cpus:1;mem:4096MiB can never run")
        assert not elastic.nodes()

    simulate(scenario, agents=1)
