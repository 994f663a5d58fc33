"""Builds the environment variables of a task."""

from protocol.messages.agent import Launch

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
TOKEN = "QUORATE_EXECUTOR_TOKEN"  # noqa: S105 - a variable name, not a secret
PORTS_MAX = 1024  # Only this many ports get a PORT<n> variable.


def environment_of(launch: Launch, agent_id: str, sandbox: str) -> tuple[tuple[str, str], ...]:
    """Return the sorted environment: defaults, the task's variables and the QUORATE_* variables."""
    description = launch.description
    spans = description.resources.ranges.get("ports", ())
    variables = {"PATH": PATH, "HOME": sandbox}
    variables |= {variable.name: variable.value for variable in description.environment}
    variables |= {
        "QUORATE_TASK_ID": description.task_id,
        "QUORATE_FRAMEWORK_ID": launch.framework_id,
        "QUORATE_AGENT_ID": agent_id,
        "QUORATE_SANDBOX": sandbox,
    }
    if spans:
        variables["QUORATE_PORTS"] = ",".join(_span_text(*span) for span in spans)
        ports = (port for first, last in spans for port in range(first, last + 1))
        for number, port in zip(range(PORTS_MAX), ports, strict=False):
            variables[f"PORT{number}"] = str(port)
    return tuple(sorted(variables.items()))


def _span_text(first: int, last: int) -> str:
    return str(first) if first == last else f"{first}-{last}"
