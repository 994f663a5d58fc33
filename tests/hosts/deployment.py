"""Deploy a cluster on a test bed with the commands of the deployment page."""

import re

from tests.hosts.software import ROOT

PAGE = ROOT / "docs/operations/deploy.md"
MASTERS_MAX = 3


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
    """Start an agent on every server and a master on the first three, after `bed.install()`.

    The client is then logged in as the administrator, and has the generated files in ~/cluster.
    """
    masters = page_variables(bed.servers[:MASTERS_MAX])
    bed.client.run(masters + page_commands("2.") + page_commands("3."))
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
    host.run("curl -fs --retry 120 --retry-delay 1 --retry-all-errors http://127.0.0.1:9710/ready")
