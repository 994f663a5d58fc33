"""The example programs in each release's manual run unchanged on the current code."""

import runpy
import shutil
import signal

from .deployment import ADDRESSES, TIMEOUT_S
from .marks import only_release

# Two examples only define functions. This program calls them.
CALL_FUNCTIONS = """
import asyncio, os, runpy
from protocol.credentials import load_credentials
from schedulers import Framework

credentials = load_credentials(os.environ["QUORATE_CREDENTIALS"])
framework = Framework("keeper", os.environ["QUORATE_MASTERS"], credentials=credentials)
asyncio.run(runpy.run_path("examples/keeping-state-1.py")["main"](framework, "holder"))
note = runpy.run_path("examples/keeping-state-3.py", {"Framework": Framework})["note"]
print(asyncio.run(note(framework, b"one", b"two")))
"""

# The manual launches its executor with a fragment. This program runs that fragment on an offer.
LAUNCH_EXECUTOR = """
import asyncio, os, sys
from protocol.credentials import load_credentials
from protocol.messages.values import Execution, TaskDescription
from protocol.resources import parse_resources
from schedulers import Driver, Framework, Scheduler, is_ended

fragment = open("examples/executors-2.py").read().replace("python3", sys.executable)
fragment = fragment.replace("/opt/words/counter.py", os.path.abspath("examples/executors-1.py"))

class Launcher(Scheduler):
    def offered(self, driver, offers):
        self.offered = lambda driver, offers: driver.decline(offers)
        exec(fragment, globals(), {"driver": driver, "offer": offers[0]})

    def updated(self, driver, status):
        if is_ended(status.state):
            print(status.task_id, status.state.name, status.message)
            driver.stop()

credentials = load_credentials(os.environ["QUORATE_CREDENTIALS"])
framework = Framework("words", os.environ["QUORATE_MASTERS"], credentials=credentials)
asyncio.run(Driver(framework, Launcher()).run())
"""


@only_release("0.1.0")
def test_framework_examples(deployment):
    for daemon in ("master", "agent"):
        shutil.rmtree(deployment.directory / daemon)
    deployment.start_member("master")
    deployment.start_agent()

    assert deployment.run("-c", CALL_FUNCTIONS).splitlines() == ["['farewell']", "[b'one', b'two']"]
    assert deployment.run("-c", LAUNCH_EXECUTOR).splitlines()[0] == "text-1 FINISHED 2 words"

    first = deployment.start("first", "examples/first-framework-1.py")
    deployment.wait_until(lambda: deployment.output("first").count("RUNNING") == 3)
    first.send_signal(signal.SIGINT)
    assert first.wait(TIMEOUT_S) == 0

    deployment.run("examples/keeping-state-2.py")
    assert len(deployment.quorate("state list once ended/").splitlines()) == 20
    deployment.wait_until(lambda: not deployment.query("ps -o json"))


@only_release("0.2.0")
def test_sdk_example_passes_its_own_test(data):
    scheduler = runpy.run_path(str(data / "examples/sdk-1.py"))
    runpy.run_path(str(data / "examples/sdk-2.py"), scheduler)["test_tasks_survive_a_failover"]()


def test_leader_election_example(deployment):
    address = ADDRESSES["rlog"]
    del deployment.environment["QUORATE_CREDENTIALS"]  # the example does not authenticate
    deployment.start("rlog", "-m", "rlog", "--listen", address, "--data-dir", "new", "--insecure")
    deployment.start("leader", "examples/rlog-1.py", "first", QUORATE_LOG=address)
    deployment.wait_until(lambda: "first leads" in deployment.output("leader"))
    deployment.quorate(f"state put work job-1 x --insecure --log {address}")
    deployment.wait_until(lambda: "first did job-1" in deployment.output("leader"))
