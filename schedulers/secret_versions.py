"""Ask the masters which secrets a role's tasks can use, and for their current versions."""

from protocol.errors import Denied, Unavailable
from protocol.messages.operator import Failed, ListSecrets, Secrets
from protocol.model.access import DENIED
from protocol.transport.operator_client import OperatorClient


async def secret_versions(client: OperatorClient, role: str) -> dict[str, int]:
    """Return the version of each secret that the masters store for the role or for an ancestor.

    A name that is absent may still exist in the agents' `secrets_dir`. Call this only for a
    workload that uses secrets, because masters of release 0.2.0 do not answer the request.

    Raises: Denied without the permission `view` in the role; Unavailable; TimedOut.
    """
    versions: dict[str, int] = {}
    after = ""
    while True:
        page = await client.ask(ListSecrets(role=role, after=after))
        if isinstance(page, Failed) and page.reason == DENIED:
            raise Denied(page.reason, page.text)
        if not isinstance(page, Secrets):
            reason = page.text if isinstance(page, Failed) else type(page).__name__
            raise Unavailable(f"cannot list the secrets of role {role}: {reason}")
        versions |= {each.name: each.version for each in page.secrets}
        if not page.is_more:
            return versions
        after = f"{page.secrets[-1].role} {page.secrets[-1].name}"
