"""Validation of the capabilities, web address and opaque bytes that describe a framework."""

from protocol.messages.framework import Subscribe
from protocol.model.bounds import check_count, check_texts
from protocol.model.description import URI_CHARACTERS_MAX
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

CAPABILITIES_MAX = 64
OPAQUE_BYTES_MAX = 64 << 10


def check_framework_details(subscribe: Subscribe) -> Refused | None:
    """Refuses: TOO_MANY, BAD_NAME."""
    return (
        check_count("capabilities", len(subscribe.capabilities), CAPABILITIES_MAX)
        or check_texts(("capability", name) for name in subscribe.capabilities)
        or check_count("opaque bytes in a framework", len(subscribe.opaque), OPAQUE_BYTES_MAX)
        or _check_web_url(subscribe.web_url)
    )


def _check_web_url(url: str) -> Refused | None:
    """Allow only http and https, because pages show the address as a link."""
    if refused := check_count("characters in the web address", len(url), URI_CHARACTERS_MAX):
        return refused
    if not url or (url.lower().startswith(("http://", "https://")) and url.isprintable()):
        return None
    text = f"web address {url[:80]!r} must be printable and begin with http:// or https://"
    return Refused(Reason.BAD_NAME, text)
