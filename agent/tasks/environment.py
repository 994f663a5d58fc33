"""Builds the environment variables of a task."""

from protocol.messages.agent import Launch

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
LANG = "C.UTF-8"  # Without it, the JVM and Ruby assume that text is ASCII.
TOKEN = "QUORATE_EXECUTOR_TOKEN"  # noqa: S105 - a variable name, not a secret
PORTS_MAX = 1024  # Only this many ports get a PORT<n> variable.


def environment_of(
    launch: Launch, agent_id: str, sandbox: str, user: str, agent_host: str
) -> tuple[tuple[str, str], ...]:
    """Return the sorted environment: defaults, the task's variables and the QUORATE_* variables.

    `user` is the name of the task's account, and `agent_host` the agent's advertised host.
    """
    description = launch.description
    spans = description.resources.ranges.get("ports", ())
    variables = {"PATH": PATH, "HOME": sandbox, "LANG": LANG, "USER": user, "LOGNAME": user}
    variables |= {variable.name: variable.value for variable in description.environment}
    variables |= {
        "QUORATE_TASK_ID": description.task_id,
        "QUORATE_FRAMEWORK_ID": launch.framework_id,
        "QUORATE_AGENT_ID": agent_id,
        "QUORATE_AGENT_HOST": agent_host,
        "QUORATE_SANDBOX": sandbox,
    }
    if variables.get("MESOS_SANDBOX") == "":  # The Mesos gateway does not know the path.
        variables["MESOS_SANDBOX"] = sandbox
    if spans:
        variables["QUORATE_PORTS"] = ",".join(_span_text(*span) for span in spans)
        ports = (port for first, last in spans for port in range(first, last + 1))
        for number, port in zip(range(PORTS_MAX), ports, strict=False):
            variables.setdefault(f"PORT{number}", str(port))  # A scheduler may choose the order.
    return tuple(sorted(variables.items()))


def _span_text(first: int, last: int) -> str:
    return str(first) if first == last else f"{first}-{last}"
