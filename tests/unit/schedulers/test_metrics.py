"""The Prometheus metrics of the service and cron schedulers."""

from prometheus_client import CollectorRegistry

from observability.metrics import schedulers as families
from schedulers.cron import metrics as cron_metrics
from schedulers.sdk.metrics import make_registry
from schedulers.services import metrics as service_metrics
from tests.unit.schedulers.cron.harness import NEVER, Cron
from tests.unit.schedulers.services.harness import app_of, scenario, started


def reader(replica, samples):
    registry, own = make_registry(replica, samples), {"framework": replica.framework.name}
    return lambda name, **labels: registry.get_sample_value(f"quorate_{name}", own | labels)


@scenario()
async def test_services_report_their_instances_and_only_on_the_leader(cluster):
    api = await started(cluster, replicas=2)
    await api.apply(app_of(instances=2))
    await api.start("POST", "/v2/apps?force=true", app_of("/huge", cpus=1000))
    leader = (await cluster.leading_replica()).replica
    (standby,) = (each.replica for each in cluster.replicas if each.replica is not leader)
    value = reader(leader, service_metrics.samples)
    role = leader.framework.roles[0]
    for workload, counts in (("/web", [2, 2, 0]), ("/huge", [1, 0, 1])):
        states = ("wanted", "available", "waiting")
        assert [
            value("service_instances", role=role, workload=workload, state=each) for each in states
        ] == counts
    assert value("service_deployments") == 1
    assert value("service_deployments_ended_total", outcome="succeeded") == 1
    assert value("scheduler_responses_total", code="201") == 1
    idle = reader(standby, service_metrics.samples)
    assert (value("scheduler_is_leader"), idle("scheduler_is_leader")) == (1, 0)
    assert idle("service_deployments") is None


@scenario()
async def test_jobs_report_their_outcomes_until_they_are_removed(cluster):
    cron = await Cron.start(cluster)
    huge = {"name": "huge", "cpus": 1000, "schedule": "R1//PT1H", "epsilon": "PT5S"}
    await cron.apply(huge, {"name": "done", "schedule": NEVER})
    await cron.http.put("/job/success/done")
    await cron.reaches("huge", "missed")
    replica = (await cluster.leading_replica()).replica
    value, role = reader(replica, cron_metrics.samples), replica.framework.roles[0]
    assert value("cron_jobs", role=role, state="enabled") == 2
    assert value("cron_runs_ended_total", role=role, workload="huge", outcome="missed") == 1
    succeeded_at = value("cron_last_success_timestamp_seconds", role=role, workload="done")
    assert succeeded_at == cron.runs("done")[0].ended_at
    await cron.http.delete("/job/huge")
    assert value("cron_runs_ended_total", role=role, workload="huge", outcome="missed") is None


def test_workloads_beyond_the_limit_are_summed_as_other():
    names = [f"/app-{number}" for number in range(families.WORKLOADS_MAX + 3)]
    samples = [
        (family, ("web", name), 2)
        for name in names
        for family in (families.FAILURES, families.LAST_SUCCESS)
    ]
    registry = CollectorRegistry()
    families.SchedulerMetrics(registry, "services", lambda: samples)
    labels = {"framework": "services", "role": "web", "workload": "other"}
    assert registry.get_sample_value(families.FAILURES.name, labels) == 6
    assert registry.get_sample_value(families.LAST_SUCCESS.name, labels) is None
