"""Parse a host path as flags and definitions write it."""

from protocol.messages.values import HostPath


def parse_host_path(text: str) -> HostPath:
    """Parse `HOST_PATH[:PATH][:ro]`. Raises: ValueError."""
    parts = text.split(":")
    mode = parts.pop().lower() if len(parts) > 1 and parts[-1].lower() in ("ro", "rw") else "rw"
    if len(parts) > 2:
        raise ValueError(f"{text!r} is not of the form HOST_PATH[:PATH][:ro]")
    paths = [each.rstrip("/") or each for each in parts]
    return HostPath(paths[0], paths[-1] or paths[0], is_read_only=mode == "ro")
