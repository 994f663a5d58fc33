"""The job: options become descriptions, and bad ones are named."""

import pytest

from agent.core import state as agent_state
from protocol.messages.values import Check, Uri, Variable
from protocol.model.task import describe_check
from protocol.resources import parse_resources
from schedulers import Framework
from schedulers.matching import Placement
from schedulers.run.errors import JobError
from schedulers.run.job import JobOptions, make_job, make_member
from schedulers.run.run_journal import JobSpec
from schedulers.run.task_flags import CheckTiming, with_check_defaults


def test_job_describes_each_instance_with_its_placement() -> None:
    job = make_job(
        JobOptions(
            ("serve", "-v"),
            name="web",
            instances=2,
            ports=1,
            variables=("A=b=c", "EMPTY="),
            uris=(
                "http://h/app.tar.gz",
                "http://h/b.tgz#packed",
                f"/etc/hosts#name=h&sha256={64 * '0'}&executable",
            ),
            user="nobody",
        )
    )
    assert list(job.demands) == ["web-0", "web-1"]
    demand = job.demands["web-1"]
    assert demand.resources == parse_resources("cpus:0.1;mem:64MiB") and demand.ports == 1
    placed = parse_resources("cpus:0.1;mem:64MiB;ports:[31000]")
    (task,) = job.describe(Placement(demand, placed))
    assert (task.task_id, task.name, task.command) == ("web-1", "web", ("serve", "-v"))
    assert task.resources == placed and task.user == "nobody"
    assert task.environment == (Variable("A", "b=c"), Variable("EMPTY", ""))
    assert task.uris == (
        Uri("http://h/app.tar.gz", extract=True),
        Uri("http://h/b.tgz"),
        Uri("/etc/hosts", executable=True, filename="h", checksum=f"sha256:{64 * '0'}"),
    )


@pytest.mark.parametrize(
    ("command", "name"),
    [
        (("/usr/bin/python3", "x.py"), "python3"),
        (("./my script.sh",), "my"),
        (("é",), "task"),
        (("echo hello; ls",), "echo"),
    ],
)
def test_job_is_named_after_its_command(command: tuple[str, ...], name: str) -> None:
    assert make_job(JobOptions(command)).name == name


@pytest.mark.parametrize(
    ("words", "line"),
    [(("echo $A | wc",), "echo $A | wc"), (("echo", "a b"), "echo 'a b'")],
)
def test_job_runs_by_the_shell(words: tuple[str, ...], line: str) -> None:
    member = make_member(JobOptions(words, is_shell=True))
    assert member.description.command == ("/bin/sh", "-c", line)


@pytest.mark.parametrize(
    ("options", "text"),
    [
        (JobOptions(()), "no command"),
        (JobOptions(("a",), cpus="many"), "--cpus 'many'"),
        (JobOptions(("a",), mem="64"), "needs a unit"),
        (JobOptions(("a",), mem="10XB"), "unknown unit 'XB'; valid units are B, KiB"),
        (JobOptions(("a",), instances=0), "--instances 0"),
        (JobOptions(("a",), ports=-1), "--ports -1"),
        (JobOptions(("a",), name="a/b"), "--name 'a/b'"),
        (JobOptions(("a",), variables=("A",)), "--env 'A'"),
        (JobOptions(("a",), uris=(" ",)), "--uri"),
        (JobOptions(("a",), uris=("http://h/a#md5=1",)), "unknown option 'md5'; use name, sha256"),
        (JobOptions(("a",), constraints=("rack",)), "constraint 'rack'"),
        (JobOptions(("a",), checks=("udp:1",)), "invalid check 'udp:1': use tcp"),
        (JobOptions(("a",), ready_checks=("tcp:0",)), "check 'tcp:0'"),
        (JobOptions(("a",), checks=("tcp:80/x",)), "check 'tcp:80/x'"),
        (JobOptions(("a",), checks=("http:70000",)), "check 'http:70000'"),
        (JobOptions(("a",), checks=("command: ",)), "check 'command: '"),
    ],
)
def test_job_refuses_options_that_make_no_sense(options: JobOptions, text: str) -> None:
    with pytest.raises(JobError, match=text):
        make_job(options)


def test_job_has_its_checks_as_they_are_written() -> None:
    texts = ("tcp", "tcp:80", "http:/x", "https:8443/y?z=1", "command:test -f a")
    pace = CheckTiming(delay_s=1, interval_s=2, timeout_s=3, grace_s=4, failures_max=5)
    job = make_job(
        JobOptions(("a",), checks=texts[:-1], ready_checks=texts[-1:], check_timing=pace)
    )
    checks = job.members[""].description.checks
    assert tuple(describe_check(each) for each in checks) == texts
    assert [each.is_readiness for each in checks] == [False] * 4 + [True]
    first = checks[0]
    times = (first.delay_ns, first.interval_ns, first.timeout_ns, first.grace_ns)
    assert times == (10**9, 2 * 10**9, 3 * 10**9, 4 * 10**9)
    assert (first.failures_max, checks[-1].failures_max) == (5, 0)


def test_durable_job_recorded_with_unset_check_values_matches_the_defaults():
    def spec(timing):
        options = JobOptions(
            ["true"], checks=["tcp:1"], ready_checks=["tcp:2"], check_timing=timing
        )
        return JobSpec.of(make_job(options), Framework("test"))

    recorded = spec(CheckTiming())
    assert recorded.matches(spec(CheckTiming(interval_s=10, timeout_s=10, failures_max=3)))
    assert not recorded.matches(spec(CheckTiming(interval_s=5)))


def test_check_defaults_equal_those_of_the_agent():
    assert with_check_defaults(Check()) == Check(
        interval_ns=agent_state.INTERVAL_NS,
        timeout_ns=agent_state.TIMEOUT_NS,
        failures_max=agent_state.FAILURES_MAX,
    )


@pytest.mark.parametrize("ending", ["txz", "tbz", "tbz2", "tzst"])
def test_short_archive_endings_are_extracted(ending) -> None:
    (uri,) = make_member(JobOptions(("true",), uris=(f"http://h/a.{ending}",))).description.uris
    assert uri.extract


@pytest.mark.parametrize("text", ["SIGRTMIN+3", "rtmin+3", "37"])
def test_kill_signal_may_be_a_real_time_signal(text) -> None:
    assert make_member(JobOptions(("true",), kill_signal=text)).description.kill_signal == 37
