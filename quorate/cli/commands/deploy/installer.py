"""The text of the script with which an operator installs the files of `quorate init` on hosts."""

import shlex

from protocol.parsing.addresses import parse_address
from quorate.cli.commands.deploy.plan import AGENT, CONFIG_ROOT, SCHEDULER, Plan

INSTALLER = "install.sh"
READY_S = 180  # The first election and the agents' first registration take a few seconds.


def installer_script(plan: Plan) -> str:
    """Return a POSIX shell script that copies each host's files with ssh and starts its units."""
    cases = "".join(
        f"        {shlex.quote(parse_address(each)[0])}) "
        f"echo {plan.directory_of(each)} {plan.directory_of(each, SCHEDULER)} ;;\n"
        for each in plan.masters
    )
    return f"""\
#!/bin/sh
# Usage: {INSTALLER} [--no-agent] HOST...
#
# Copies this directory's files to the hosts as root, and starts the daemons. Each master's host
# gets a master and the schedulers, and every host gets an agent. A directory that already exists
# in {CONFIG_ROOT} is kept. Name all masters in the first run, because the first election needs all.
set -eu
cd "$(dirname "$0")"
agent={AGENT}
if [ "${{1:-}}" = --no-agent ]; then agent=; shift; fi
case ${{1:--}} in -*) echo "usage: $0 [--no-agent] HOST..." >&2; exit 2 ;; esac

directories_of() {{
    case $1 in
{cases}    esac
    echo $agent
}}

# This part runs on a host, and reads an archive of the host's directories.
install=$(cat <<'END'
set -eu
mkdir -p {CONFIG_ROOT}
unpacked=$(mktemp -d {CONFIG_ROOT}/.install.XXXXXX)
trap 'rm -rf "$unpacked"' EXIT
tar -xf - --no-same-owner -C "$unpacked"
for source in "$unpacked"/*; do
    daemon=${{source##*/}}
    daemon=${{daemon%%-*}}
    target={CONFIG_ROOT}/$daemon
    user=quorate-$daemon
    [ $daemon != master ] || user=quorate
    [ $daemon != agent ] || user=root
    id $user >/dev/null 2>&1 || useradd --system --user-group --shell /usr/sbin/nologin $user
    if [ -e $target ]; then
        echo "keeping $target"
    else
        mv "$source" $target
        chown -R $user: $target
        {shlex.quote(plan.program)} config check $target/$daemon.toml ||
            {{ rm -rf $target; exit 1; }}
    fi
    unit=quorate-$daemon.service
    [ -e /etc/systemd/system/$unit ] || cp $target/$unit /etc/systemd/system/
    systemctl enable --quiet $unit
    [ $daemon = {SCHEDULER} ] || systemctl start $unit
done
END
)

# This part runs on a host once all hosts have their files.
finish=$(cat <<'END'
result=0
for daemon in master agent {SCHEDULER}; do
    [ -e {CONFIG_ROOT}/$daemon ] || continue
    systemctl start quorate-$daemon
    for _ in $(seq {READY_S}); do
        state=$(systemctl show -p StatusText --value quorate-$daemon)
        [ "$state" != ready ] || break
        sleep 1
    done
    echo "$daemon: ${{state:-not running}}"
    [ "$state" = ready ] || {{ echo "see: journalctl -u quorate-$daemon" >&2; result=1; }}
done
exit $result
END
)

for host in "$@"; do
    directories=$(directories_of "$host")
    [ -n "$directories" ] || {{ echo "$host is not a master; leave out --no-agent" >&2; exit 2; }}
    echo "== $host: installing" $directories
    ls -d $directories >/dev/null
    tar -cf - $directories | ssh "root@$host" "$install"
done
for host in "$@"; do
    echo "== $host: waiting for the daemons"
    ssh "root@$host" "$finish" </dev/null
done
"""
