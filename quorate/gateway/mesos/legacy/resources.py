"""Resources as the legacy endpoints give them: a map from their names."""

import msgspec

from protocol.resources import DISKS, Resources
from quorate.gateway.call import Json
from quorate.gateway.mesos.translation.resources import write_amount

ALWAYS_LISTED = {"disk": 0.0, "mem": 0.0, "gpus": 0.0, "cpus": 0.0}


def flatten(resources: Resources) -> Json:
    """Return the amounts by name. Ranges and sets are text, and all disks count as `disk`."""
    flat: Json = dict(ALWAYS_LISTED)
    for name, amount in resources.scalars.items():
        listed = "disk" if name.startswith(DISKS) else name
        flat[listed] = flat.get(listed, 0) + write_amount(name, amount)
    for name, spans in resources.ranges.items():
        flat[name] = "[" + ", ".join(f"{first}-{last}" for first, last in spans) + "]"
    for name, items in resources.sets.items():
        flat[name] = "{" + ", ".join(items) + "}"
    return flat


class EncodedResources:
    """Encodes each distinct value once, because most tasks and agents have one of a few sizes."""

    def __init__(self) -> None:
        self._encoded: dict[tuple[object, ...], msgspec.Raw] = {}

    def of(self, resources: Resources) -> msgspec.Raw:
        key = (*resources.scalars.items(), *resources.ranges.items(), *resources.sets.items())
        if (encoded := self._encoded.get(key)) is None:
            encoded = self._encoded[key] = msgspec.Raw(msgspec.json.encode(flatten(resources)))
        return encoded
