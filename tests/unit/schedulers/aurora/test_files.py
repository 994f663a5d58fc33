"""Evaluate `.aurora` files, and refuse bad ones with their file, line and field."""

from pathlib import Path

import pytest

from protocol.messages.values import HostPath, SecretVariable, TaskFile
from schedulers.aurora.containers import sandbox_links, template_of
from schedulers.aurora.definition import CountSlaPolicy, Docker, Job, VariableBatchUpdateStrategy
from schedulers.aurora.dsl.evaluation import ConfigError
from schedulers.aurora.dsl.loading import load_job
from schedulers.aurora.keys import parse_key
from schedulers.aurora.specs import make_spec

EXAMPLE = Path(__file__).parents[4] / "examples/aurora/hello.aurora"
KEY = "c/web-team/prod/web"
FILE = """\
main = Process(
  name = 'main',
  cmdline = 'serve',
)
task = Task(
  processes = [main],
  resources = Resources(cpu = 1,
                        ram = 8*MB, disk = 8*MB),
)
base = Service(
  cluster = 'c', role = 'web-team', environment = 'prod',
  task = task,
  instances = 2,
)
jobs = [base(name = 'web')]
"""


@pytest.fixture
def load(tmp_path):
    def load(old="", new="", prefix="", **bindings):
        assert old in FILE
        (tmp_path / "web.aurora").write_text(prefix + FILE.replace(old, new, 1))
        return load_job(str(tmp_path / "web.aurora"), KEY, bindings)

    return load


def test_the_defaults_of_a_file_are_those_of_the_scheduler(load):
    job = load().job
    assert job == Job("c", "web-team", "prod", "web", job.task, instances=2, service=True)


@pytest.mark.parametrize("name", ["hello", "report", "nightly"])
def test_the_example_is_valid(name):
    assert load_job(str(EXAMPLE), f"devcluster/web-team/prod/{name}").job.name == name


def test_profiles_includes_and_bindings_fill_in_templates(load, tmp_path):
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib/all.aurora").write_text("include('profile.aurora')")
    (tmp_path / "lib/profile.aurora").write_text(
        "from apache.aurora.config.schema.base import GB\n"
        "class Profile(Struct):\n  size = Default(Integer, GB)\n  sla = CountSlaPolicy\n"
    )
    changed = (
        "base(name='web', sla_policy=CountSlaPolicy(count='{{n}}', duration_secs=1), task=task("
        "resources=Resources(cpu=1, ram='{{p.size}}', disk=1), processes=[main(cmdline='{{role}} "
        "{{mesos.cluster}} {{name}} {{super.name}} {{&raw}} {{thermos.ports[{{port}}]}}')])"
        ").bind(p=Profile(), port='http')"
    )
    job = load("base(name = 'web')", changed, "include('lib/all.aurora')\n", n="1").job
    assert (job.task.resources.ram, job.sla_policy) == (1 << 30, CountSlaPolicy(1, 1))
    assert job.task.processes[0].cmdline == "web-team c main web {{raw}} {{thermos.ports[http]}}"


def test_python_2_keeps_its_meaning(load, capsys):
    prefix = (
        "print 'loading', 0755\n"
        "try:\n  int('x')\nexcept ValueError, error:\n  pass\n"
        "flags = {'a': 7 / 2, 'b': 7.0 / 2}\n"
        "words = map(str, xrange(2)) + ['%s=%s' % e for e in flags.iteritems()] + flags.keys()\n"
    )
    job = load("'serve'", "' '.join(words) + ' \\$HOME'", prefix).job
    assert job.task.processes[0].cmdline == "0 1 a=3 b=3.5 a b \\$HOME"
    assert capsys.readouterr() == ("", "loading 493\n")


def test_tasks_can_be_combined_and_concatenated(load):
    prefix = "a, b = SimpleTask('a', java_options('x', Xmx='1g')), SimpleTask('b', python_options(v=1, all=''))\n"  # noqa: E501
    task = load("task = task", "task = Tasks.concat(combine_tasks(a, b), task)", prefix).job.task
    assert [each.cmdline for each in task.processes] == ["-x -Xmx 1g", "-v 1 --all", "serve"]
    assert task.predecessors() == {"a": set(), "b": set(), "main": {"a", "b"}}
    assert (task.resources.cpu, task.resources.ram) == (2, 2 << 30)


def test_older_fields_and_alternatives_are_understood(load):
    loaded = load(
        "instances = 2,",
        "container=Container(docker=Docker(image='{{docker.image[app][v1]}}', parameters=["
        "Parameter(name='env', value='A=b=c'), Parameter(name='volume', value='/a:/b:ro')])),"
        "health_check_config=HealthCheckConfig(endpoint='/ping'), enable_hooks=True,"
        "update_config=UpdateConfig(restart_threshold=60, update_strategy="
        "VariableBatchUpdateStrategy(batch_sizes=[1, 2])), lifecycle=DisableLifecycle,",
    )
    job = loaded.job
    assert isinstance(job.container, Docker)
    assert job.health_check_config.health_checker.http.endpoint == "/ping"
    assert job.update_config.strategy == VariableBatchUpdateStrategy((1, 2))
    assert job.lifecycle.http is None
    assert loaded.warnings[0].endswith("line 13: enable_hooks: client hooks are not run")
    task = make_spec(job, ["default/preferred"]).tasks[0]
    assert (task.container.image.name, task.environment[0].value) == ("app:v1", "b=c")
    assert task.container.isolation.host_paths[0].is_read_only


def test_a_size_without_a_unit_causes_a_warning(load):
    assert load().warnings == []
    (warning,) = load("ram = 8*MB", "ram = 512").warnings
    assert "line 8: task.resources.ram: the unit is bytes" in warning and "512*MB" in warning


def test_a_relative_volume_becomes_a_link_in_the_sandbox(load):
    volume = "Volume(container_path='etc/app/', host_path='/etc/app', mode=Mode('RO'))"
    job = load("instances = 2", f"container = Mesos(volumes=[{volume}])").job
    assert sandbox_links(job) == {"etc/app": "/etc/app"}
    assert template_of(job).host_paths == (HostPath("/etc/app", "/etc/app", True),)


def test_a_file_can_name_secrets_and_host_paths(load):
    added = "secrets=['ca'], secret_env={'KEY': '{{role}}/db'}, secret_files={'/etc/key': 'key'}"
    job = load("instances = 2", f"{added}, host_paths=['/data:ro']").job
    container = make_spec(job, ["default/preferred"]).tasks[0].container
    assert (container.secrets, container.files) == (("ca",), (TaskFile("/etc/key", secret="key"),))
    assert container.secret_variables == (SecretVariable("KEY", "web-team/db"),)
    assert container.isolation.host_paths == (HostPath("/data", "/data", True),)
    assert job.version() != load().job.version()


FIELD = "instances = 2"
OTHER = "[main, main(name='b'{})], constraints=order({})"


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (FIELD, "host_paths = ['data']", "13: host_paths: 'data': the path must be absolute"),
        (FIELD, "secret_env = {'A': '..'}", "13: secret_env: secret '..'"),
        ("cmdline", "command", "3: command: Process has no such field; its fields are cmdline,"),
        ("  cmdline = 'serve',\n", "", "1: task.processes[0].cmdline: this field is required"),
        ("'serve'", "'{{flag}}'", "3: task.processes[0].cmdline: {{flag}} has no value"),
        ("'serve'", "'{{a b}}'", "3: task.processes[0].cmdline: "),
        ("'serve'", r"'\ud800'", "3: task.processes[0].cmdline: 'utf-8' codec can't encode"),
        ("ram = 8*MB", "ram = float('inf')", "8: task.resources.ram: "),
        ("'serve'", "None", "3: task.processes[0].cmdline: None is not a value"),
        ("'serve'", "serve", "3: NameError: name 'serve' is not defined"),
        ("'serve'", "'serve", "3: unterminated string literal"),
        ("'serve'", "include('absent')", "3: "),
        ("'serve'", "include('web.aurora')", "3: "),
        ("'main'", "'a/b'", "2: task.processes[0].name: 'a/b' is not valid"),
        ("cpu = 1", "cpu = 0", "7: task.resources.cpu: expected `float` >= 0.001"),
        ("cpu = 1", "cpu = float('nan')", "7: task.resources.cpu: "),
        ("ram = 8*MB", "ram = 'lots'", "8: task.resources.ram: cannot coerce 'lots' to Integer"),
        ("[main]", "main", "6: processes: expected a value of the type ProcessList"),
        ("[main]", "[]", "6: task.processes: a task needs a process"),
        ("[main]", "[main, main]", "2: task.processes[1].name: two processes are named 'main'"),
        ("[main]", OTHER.format("", "main, 'c'"), "6: task.constraints[0].order: the task has no"),
        ("[main]", OTHER.format("", "main, 'b', main"), "6: task.constraints: main -> b -> main"),
        ("[main]", OTHER.format(", final=True", "main, 'b'"), "6: task.constraints[0].order: 'b'"),
        ("role = 'web-team', ", "", "15: role: this field is required"),
        (FIELD, "instances = 5000", "13: instances: expected `int` <= 4000"),
        (FIELD, "tier = 'gold'", "13: tier: invalid enum value 'gold'"),
        (FIELD, "tier = 'revocable', production = True", "13: tier: a production job cannot"),
        (FIELD, "constraints = {'rack': 'limit:x'}", "13: constraints.rack: 'limit:x' needs"),
        (FIELD, "constraints = {'dedicated': 'db/a'}", "13: constraints.dedicated: expected one"),
        (FIELD, "contact = '{{mesos.instance}}'", "13: contact: {{mesos.instance}} is known only"),
        (FIELD, "cron_schedule = '* * * * *'", "13: cron_schedule: a service cannot"),
        (FIELD, "service = False, cron_schedule = '61 * * * *'", "13: cron_schedule: the crontab"),
        (FIELD, "announce = Announcer(portmap={'a': 'b', 'b': 'a'})", "13: announce.portmap: a ->"),
        (FIELD, "sla_policy = CountSlaPolicy(count=1, duration_secs=1)", "13: sla_policy: it req"),
        (FIELD, "container = 5", "13: container: expected one of Container, Docker, Mesos"),
        ("'web')", "'shop')", "15: jobs: no job has the key c/web-team/prod/web; the file has"),
        ("[base(name = 'web')]", "[task]", "15: jobs[0]: expected a Job or a Service"),
    ],
)
def test_a_bad_definition_is_refused_with_its_file_line_and_field(load, old, new, expected):
    with pytest.raises(ConfigError) as caught:
        load(old, new)
    assert f"web.aurora line {expected}" in str(caught.value)


def test_a_key_can_select_instances():
    assert parse_key(f"{KEY}/5,0-2") == (KEY, [0, 1, 2, 5])
    for text in ("a/b/c", "a/b/c/d e", f"{KEY}/3-1", f"{KEY}/0-999999999", "a/../c/d"):
        with pytest.raises(ValueError, match=r"expected|not valid"):
            parse_key(text)
