"""What tasks use, from the kernel's counters to an operator's screen."""

import json
from pathlib import Path
from typing import Any

from tests.support.clusters import running_cluster, wait_for

BUSY = "dd if=/dev/zero of=x bs=1M count=8 2>/dev/null; while :; do :; done"


def test_top_shows_what_a_task_uses(tmp_path: Path) -> None:
    with running_cluster(1, 1, tmp_path, ("agents.usage_interval_s=0.2",)) as cluster:
        cluster.run("busy", BUSY, "--cpus", "0.1", "--mem", "64MiB")
        cluster.running("busy-0")

        def look() -> dict[str, Any] | None:
            found = cluster.ask("top")
            return found[0] if found and found[0]["cpus_milli"] else None

        used = wait_for(look, "the task to be measured")
        assert used["task_id"] == "busy-0"
        assert used["usage"]["processes"] >= 1
        assert used["usage"]["cpu_ns"] > 0
        table = cluster.quorate("top").stdout
        assert "busy-0" in table
        samples = json.loads(cluster.quorate("top", "busy-0", "-o", "json").stdout)
        stamps = [each["stamp_ns"] for each in samples]
        assert len(stamps) >= 2
        assert stamps == sorted(stamps)
