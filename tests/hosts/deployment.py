"""Deploy a cluster on a test bed with the commands of the deployment page."""

import json
import re
from functools import partial

from tests.hosts.host import wait_until
from tests.hosts.software import ROOT

PAGE = ROOT / "docs/operations/deploy.md"
HERE = ROOT / "tests/hosts"
MASTERS_MAX = 3
POLL = "curl -fs --retry 120 --retry-delay 1 --retry-all-errors"
SCHEDULERS = ("service", "cron", "batch")


def page_commands(heading):
    """Return the shell commands in the page's section whose heading starts with the text."""
    sections = re.split(r"^#{2,} ", PAGE.read_text(), flags=re.MULTILINE)
    [section] = [each for each in sections if each.startswith(heading)]
    return "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))


def page_variables(hosts):
    """Return the assignments of the page's variables `hosts` and `masters` for these hosts."""
    names = [host.dns_name for host in hosts]
    return f'hosts="{" ".join(names)}"\nmasters={",".join(f"{name}:7000" for name in names)}\n'


def deploy(bed):
    """Start an agent on every server, and a master and the schedulers on the first three.

    Call `bed.install()` first. A release up to 0.2.0 needs `start_separate_schedulers` afterwards.
    The client is then logged in as the administrator, and has the generated files in ~/cluster.
    """
    masters = page_variables(bed.servers[:MASTERS_MAX])
    bed.client.run(masters + page_commands("2."))
    if bed.client.path("/root/cluster/install.sh").exists():
        hosts = " ".join(host.dns_name for host in bed.servers)
        bed.client.run(f'hosts="{hosts}"\n{page_commands("3.")}', timeout_s=600)
    else:
        bed.client.run(masters + (HERE / "manual_daemons.sh").read_text())
        for host in bed.servers[MASTERS_MAX:]:
            host.run("mkdir -p /etc/quorate")
            bed.client.run(f"scp -rp cluster/agent root@{host.dns_name}:/etc/quorate/agent")
            host.run("cp /etc/quorate/agent/*.service /etc/systemd/system/")
            host.run("systemctl enable --now quorate-agent")
            wait_for_agent(host)
    bed.client.run(
        f"{masters}quorate login --masters $masters --credentials cluster/admin.credentials"
    )


def wait_for_agent(host):
    """Wait until the host's agent has recovered its tasks and is registered."""
    host.run(f"{POLL} http://127.0.0.1:9710/ready")


def wait_for_master(host):
    """Wait until the host's master leads or has caught up with the leader."""
    host.run(f"{POLL} http://127.0.0.1:9700/ready")


def start_separate_schedulers(bed):
    """Run the services, cron and batch schedulers as units beside the masters, after `deploy`."""
    script = (HERE / "manual_schedulers.sh").read_text()
    bed.client.run(page_variables(bed.servers[:MASTERS_MAX]) + script)
    wait_for_schedulers(bed)


def wait_for_schedulers(bed):
    """Wait until each scheduler has a leader that serves requests."""
    for scheduler in SCHEDULERS:
        listing = partial(bed.client.attempt, f"quorate {scheduler} list")
        wait_until(lambda listing=listing: listing().returncode == 0, f"the {scheduler} scheduler")


def query(bed, command):
    """Run `quorate COMMAND` on the client, and return its JSON output."""
    return json.loads(bed.client.run(f"quorate {command} -o json"))
