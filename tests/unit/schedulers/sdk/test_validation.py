"""Arguments that could never work are refused at the call, and nothing is stored."""

import math

import pytest
from msgspec import structs

from protocol.messages.values import Constraint, TaskDescription
from quorate.testing import simulate
from schedulers.sdk import Backoff, InstanceSpec, PlacementRule, PortSpec, UpdatePolicy, VolumeSpec
from tests.unit.schedulers.sdk.harness import commands, scenario, spec_of, started

BAD_SPECS = [
    (InstanceSpec(()), ValueError, "at least one task"),
    (InstanceSpec(spec_of().tasks[0]), TypeError, "tasks"),
    (spec_of().tasks[0], TypeError, "expected an InstanceSpec"),
    (InstanceSpec((TaskDescription(command="serve"),)), TypeError, "command"),
    (InstanceSpec((TaskDescription(command=("serve",)),)), ValueError, "no cpus"),
    (spec_of(ports=(PortSpec("a"), PortSpec("a"))), ValueError, "the name 'a'"),
    (spec_of(ports=(PortSpec("a", 80), PortSpec("b", 80))), ValueError, "the number 80"),
    (spec_of(ports=(PortSpec("a", 70_000),)), ValueError, "0 to 65535"),
    (spec_of(ports=(PortSpec("a", task=1),)), ValueError, "names task 1"),
    (spec_of(ports=(PortSpec("a", checks=(1,)),)), ValueError, "names the checks"),
    (spec_of(ports=(PortSpec("a", protocol="http"),)), TypeError, "protocol"),
    (spec_of(volumes=(VolumeSpec("data", 0),)), ValueError, "size_bytes"),
    (spec_of(role="other"), ValueError, "lacks the role 'other'"),
    (spec_of(rules=(PlacementRule("max_per"),)), ValueError, "at least 1"),
    (spec_of(rules=(PlacementRule("unique"),)), TypeError, "kind"),
    (spec_of(rules=(PlacementRule("same", ""),)), ValueError, "no attribute"),
    (spec_of(constraints=(Constraint("rack", pattern="("),)), ValueError, "invalid pattern"),
    (spec_of(constraints=(Constraint("rack", least="x"),)), ValueError, "must be numbers"),
    (spec_of(backoff=Backoff(math.nan)), ValueError, "initial_s"),
    (spec_of(stop_delay_s=-1), ValueError, "stop_delay_s"),
]


@scenario(agents=0)
async def test_bad_arguments_store_nothing(cluster):
    scheduler = await started(cluster)
    declare, apply = scheduler.instances.declare, scheduler.replica_sets.apply
    for spec, error, text in BAD_SPECS:
        with pytest.raises(error, match=text):
            declare("a", spec)
        with pytest.raises(error, match=text):
            apply("a", spec, 1)
    for arguments, error, text in [
        (("", spec_of(), 1), ValueError, "non-empty"),
        ((1, spec_of(), 1), TypeError, "must be a str"),
        (("\ud800", spec_of(), 1), ValueError, "Unicode"),
        (("a", spec_of(), 1.5), TypeError, "must be an int"),
        (("a", spec_of(), -1), ValueError, "must be 0 to"),
        (("a", spec_of(restarts=False), 1), ValueError, "must restart"),
        (("a", spec_of(), 1, UpdatePolicy(1.5)), ValueError, "min_available"),
        (("a", spec_of(), 1, UpdatePolicy(1, math.nan)), ValueError, "max_surge"),
        (("a", spec_of(), 1, UpdatePolicy(canaries=-1)), ValueError, "canaries"),
        (("a", spec_of(), 1, UpdatePolicy(batch_size=0.5)), TypeError, "batch_size"),
    ]:
        with pytest.raises(error, match=text):
            apply(*arguments)
    table = scheduler.store.table("numbers", int)
    for key, value in (("a", object()), ("a", "1"), ("a", 1 << 70), (1, 1), ("\ud800", 1)):
        with pytest.raises(TypeError, match="in the table numbers"):
            table[key] = value
    assert not (table or scheduler.instances or scheduler.replica_sets)
    assert not scheduler.store.table("sdk.specs", InstanceSpec)


@scenario(agents=1)
async def test_lists_are_accepted_for_tuples(cluster):
    scheduler = await started(cluster)
    spec = spec_of(constraints=[Constraint("hostname", ["a1"])])
    scheduler.instances.declare("a", structs.replace(spec, tasks=list(spec.tasks)))
    await cluster.until(lambda: commands(cluster) == ["serve v1"])


@scenario(agents=1)
async def test_simulated_cluster_names_a_mistake(cluster):
    for fault in (cluster.kill, cluster.isolate):
        with pytest.raises(ValueError, match="no host 'a9'"):
            fault("a9")
    with pytest.raises(ValueError, match="at least one"):
        simulate(started, masters=0)
    scheduler = await started(cluster)
    for command in ("sleep $DELAY", "exit $CODE", "sh -c"):
        scheduler.instances.declare(command, spec_of(command))
    await cluster.until(lambda: sum(e.is_available for e in scheduler.instances.values()) == 3)
