"""A known load, and the values that each panel must show for it.

Two agents in the racks r1 and r2 have 4 CPUs and 2 GiB each.
"""

import math

MIB, GIB = 1 << 20, 1 << 30
HOLD = "/usr/bin/perl -e '$x = \"x\"; $x x= {} << 20; sleep 3600'"
SERVICES = [
    # Each instance spins against its limit, which is so low that a busy machine can supply it.
    {
        "id": "/busy",
        "role": "web",
        "cmd": "while :; do :; done",
        "instances": 2,
        "cpus": 0.025,
        "mem": 64,
        "constraints": [["hostname", "UNIQUE"]],
    },
    {
        "id": "/holder",
        "role": "data",
        "cmd": f"exec {HOLD.format(100)}",
        "cpus": 1,
        "mem": 256,
        "constraints": [["hostname", "IS", "a1"]],
    },
    # It exceeds the quota of its role, so it waits.
    {"id": "/waits", "role": "data", "cmd": "true", "cpus": 2, "mem": 64},
    # It fails once, and its back-off outlasts the test.
    {
        "id": "/crash",
        "role": "web",
        "cmd": "exit 1",
        "cpus": 0.1,
        "mem": 32,
        "backoffSeconds": 3600,
        "maxLaunchDelaySeconds": 3600,
    },
]
ONCE = {"role": "web", "schedule": "R1//PT24H", "retries": 0, "cpus": 0.5, "mem": 32}
JOBS = [
    ONCE | {"name": "fine", "command": "true"},
    ONCE
    | {
        "name": "oom",
        "command": f"exec {HOLD.format(200)}",
        "constraints": [["hostname", "EQUALS", "a2"]],
    },
    ONCE | {"name": "late", "command": "true", "cpus": 100, "epsilon": "PT2S"},
]
SETTINGS = (
    ("quota", "set", "data", "--limit", "cpus:2"),
    ("quota", "set", "web", "--guarantee", "cpus:0.1"),
    ("role", "weight", "web", "2"),
)
CPUS_A_WEEK_EARLIER, MEMORY_A_WEEK_EARLIER = 3, GIB

# An expected value is a number or a range. `EACH` stands for every series of a panel, of which
# there must be at least one.
EACH = "*"
POSITIVE, SECONDS, ANY = (1e-9, math.inf), (1e-6, 120), (0, math.inf)
BUSY_CPUS, ALL_CPUS = (0.04, 0.06), (0.04, 0.07)
HELD, ALL_HELD, SMALL = (100 * MIB, 115 * MIB), (100 * MIB, 130 * MIB), (1, 15 * MIB)
PROCESS = (20 * MIB, 400 * MIB)
ALLOCATED = 384 * MIB
PANELS = {
    "Masters up": {"": 3},
    "Connected agents": {"": 2},
    "Running tasks": {"": 3},
    "Longest wait": {"": (5, 600)},
    "CPUs allocated": {"": 1.05 / 8},
    "Memory allocated": {"": ALLOCATED / (4 * GIB)},
    "CPUs": {"capacity": 8, "allocated": 1.05, "used": ALL_CPUS, "offered": ANY, "revocable": 0},
    "Memory": {
        "capacity": 4 * GIB,
        "allocated": ALLOCATED,
        "used": ALL_HELD,
        "offered": ANY,
        "revocable": 0,
    },
    "Dominant share": {"web": 128 * MIB / (4 * GIB), "data": 1 / 8},
    "Tasks": {"RUNNING": 3},
    "Agents": {"connected": 2, "held by the mass-failure guard": 0},
    "Frameworks": {"connected": 2},
    "Offers": {EACH: ANY},
    "Commit latency": {"median": SECONDS, "99 %": SECONDS},
    "Leader changes": {"changes": 1},
    # Capacity
    "CPUs free": {"": 6.95},
    "CPUs free without a rack": {"": 2.95},
    "CPUs allocated but unused": {"": (0.98, 1.01)},
    "Memory free": {"": 4 * GIB - ALLOCATED},
    "Memory free without a rack": {"": 2 * GIB - ALLOCATED},
    "Memory allocated but unused": {"": (254 * MIB, 284 * MIB)},
    "CPUs over time": {
        "capacity": 8,
        "allocated": 1.05,
        "used": ALL_CPUS,
        "allocated a week earlier": CPUS_A_WEEK_EARLIER,
        "on unavailable agents": 0,
    },
    "Memory over time": {
        "capacity": 4 * GIB,
        "allocated": ALLOCATED,
        "used": ALL_HELD,
        "allocated a week earlier": MEMORY_A_WEEK_EARLIER,
        "on unavailable agents": 0,
    },
    "CPUs wanted": {"data": 2},
    "Memory wanted": {"data": 64 * MIB},
    "CPUs free on one agent": {"largest": 3.975},
    "Memory free on one agent": {"largest": 2 * GIB - 64 * MIB},
    "Allocation by rack": {"z1 r1 cpus": 1.025 / 4, "z1 r2 cpus": 0.025 / 4, "z1 r2 mem": 1 / 32},
    "Allocation by zone": {"z1 cpus": 1.05 / 8},
    "Core-hours": {"data": (10 / 3600, 300 / 3600)},
    "GiB-hours": {"data": (2.5 / 3600, 75 / 3600)},
    # Roles
    "Dominant share over weight": {"web": 1 / 64, "data": 1 / 8},
    "CPUs by role": {"web": 0.05, "data": 1},
    "Memory by role": {"web": 128 * MIB, "data": 256 * MIB},
    "Use of quota limits": {"data cpus": 0.5},
    "Use of quota guarantees": {"web cpus": 0.5},
    "Waiting tasks": {"data": 1},
    "Longest current wait": {"data": (5, 600), "web": 0},
    "Wait before a launch": {"web": SECONDS},
    "Time to start": {"web": SECONDS, "data": SECONDS},
    "CPU used of allocated": {"web": (0.7, 1.2), "data": (0, 0.05)},
    "Memory used of allocated": {"web": (1e-4, 0.12), "data": (0.36, 0.48)},
    # Services and jobs
    "CPUs of the selection": {"used": ALL_CPUS, "requested": 1.05, "limit": 1.05},
    "CPUs used": {"/busy": BUSY_CPUS},
    "CPUs requested but unused": {"/holder": (0.95, 1)},
    "Memory of the selection": {"used": ALL_HELD, "requested": ALLOCATED, "limit": ALLOCATED},
    "Memory used": {"/holder": HELD, "/busy": SMALL},
    "Memory requested but unused": {"/holder": (141 * MIB, 156 * MIB)},
    "CPU throttling": {"/busy": (0.6, 1.01)},
    "OOM kills": {"oom": 1},
    "Instances": {"wanted": 5, "available": 3, "waiting": 2},
    "Missing instances": {"/waits": 1, "/crash": 1},
    "Failed instances": {"/crash": 1},
    "Active runs": {EACH: 0},
    "Runs without success": {"oom failed": 1, "late missed": 1},
    "Time since the last success": {"fine": (5, 600)},
    "Leading replicas": {"services": 1, "cron": 1},
    "Running deployments": {"services": 2},
    "Storage used": {"services web": (1e-9, 0.01)},
    "HTTP responses": {"services 201": POSITIVE, "cron 200": POSITIVE},
    # Agents
    "Agents by state": {"active": 2},
    "CPUs allocated by agent": {"a1": 1.025 / 4, "a2": 0.025 / 4},
    "Memory allocated by agent": {"a1": 320 / 2048, "a2": 64 / 2048},
    "Container CPU": {"a1": (0.02, 0.03), "a2": (0.02, 0.03)},
    "Container memory": {"a1": ALL_HELD, "a2": SMALL},
    "Sandbox disk space": {EACH: (0, MIB)},
    "Throttled time": {"a1": (0.3, 1.1), "a2": (0.3, 1.1)},
    "OOM kills by agent": {"a1": 0, "a2": 1},
    "Running containers": {"a1": 2, "a2": 1},
    "Launches": {EACH: ANY},
    "Launch latency": {"median": SECONDS, "99 %": SECONDS},
    "Agent memory": {"a1": PROCESS, "a2": PROCESS},
    # The log
    "Leader": {EACH: (0, 1)},
    "Fsync latency": {EACH: SECONDS},
    "Events": {"events": POSITIVE},
    "Queued commands": {EACH: (0, 100)},
    "Rejected commands": {"queue full": 0},
    "Master CPU": {EACH: (1e-4, 1.5)},
    "Master memory": {EACH: PROCESS},
    "File descriptors": {EACH: (1e-9, 0.2)},
    "Snapshot size": {EACH: (0, MIB)},
}
