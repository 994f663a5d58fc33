"""An unmodified DPark counts words on a cluster, through the scheduler and executor APIs."""

import json
import pwd
import random
import socket
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

import pytest

from agent.containerizer.linux.namespaces import CLONE_NEWUTS, unshare_namespaces
from tests.support.containers import needs_root
from tests.support.dpark import python_with_dpark
from tests.support.mesos import mesos_cluster, request
from tests.support.netns import run_apart, with_own_mounts
from tests.support.third_party import CACHE

pytestmark = [pytest.mark.long, needs_root]

JOB_S_MAX = 400
FILES = 4
USER = "nobody"  # DPark refuses to run as root.
HOSTS = "127.0.0.1 localhost driver a1 a2\n"
WORD_COUNT = """
import json
from dpark import DparkContext

if __name__ == "__main__":
    context = DparkContext()
    words = context.textFile("input").flatMap(lambda line: line.split())
    counts = words.map(lambda word: (word, 1)).reduceByKey(lambda a, b: a + b, 3).collectAsMap()
    context.stop()
    print("counts", json.dumps(counts))
"""


@pytest.fixture
def job():
    """A directory that the driver and the tasks can read. Containers have their own /tmp."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as name:
        directory = Path(name)
        directory.chmod(0o755)
        (directory / "word_count.py").write_text(WORD_COUNT)
        (directory / "dpark.conf").write_text("DPARK_WORK_DIR = '/dev/shm'\n")
        (directory / "hosts").write_text(HOSTS)
        yield directory


def write_input(directory):
    rng, expected = random.Random(1), Counter()
    directory.mkdir()
    for number in range(FILES):
        lines = [[f"word{rng.randrange(500)}" for _ in range(10)] for _ in range(2000)]
        (directory / f"{number}.txt").write_text("".join(" ".join(each) + "\n" for each in lines))
        expected.update(word for each in lines for word in each)
    return expected


def isolated(job, work):
    """DPark listens on all interfaces and connects by host name, so it gets its own network."""

    def run():
        unshare_namespaces(CLONE_NEWUTS)
        socket.sethostname("driver")
        subprocess.run(["mount", "--bind", job / "hosts", "/etc/hosts"], check=True)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/dev/shm"], check=True)
        work()

    run_apart(lambda outside: with_own_mounts(run))


def test_dpark_counts_words_with_a_shuffle_between_two_agents(job, tmp_path):
    python, expected, user = python_with_dpark(), write_input(job / "input"), pwd.getpwnam(USER)

    def count():
        # One task fits on each agent at a time, so both of them run tasks.
        options = {"resources": "cpus:1.5;mem:2GiB", "anonymous": "scheduler", "is_secure": True}
        with mesos_cluster(tmp_path, agents=2, **options) as cluster:
            ran = subprocess.run(
                [python, "word_count.py", "--master", f"mesos://{cluster.gateways[0]}"],
                cwd=job,
                env={"LOGNAME": USER, "PATH": "/usr/bin:/bin", "DPARK_CONF": f"{job}/dpark.conf"},
                user=user.pw_uid,
                group=user.pw_gid,
                extra_groups=(),
                capture_output=True,
                text=True,
                timeout=JOB_S_MAX,
                check=False,
            )
            assert ran.returncode == 0, ran.stderr
            assert json.loads(ran.stdout.partition("counts ")[2]) == expected
            tasks = json.loads(request(cluster.gateways[0], "GET", "/tasks")[2])["tasks"]
            finished = [each for each in tasks if each["state"] == "TASK_FINISHED"]
            assert len(finished) >= FILES + 3
            assert len({each["slave_id"] for each in finished}) == 2

    isolated(job, count)
