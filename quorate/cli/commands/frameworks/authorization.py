"""Choose how a command authenticates to a scheduler."""

import base64

from protocol.credentials import Credentials, CredentialsError
from protocol.messages.link import LinkRole
from protocol.messages.operator import SchedulerToken
from protocol.model.scheduler_labels import TOKEN_SCHEME, is_loopback
from quorate.cli.target import CommandError, MisuseError


def authorization(
    credentials: Credentials, token: SchedulerToken, host: str, *, is_encrypted: bool
) -> dict[str, str]:
    """Return the headers for one request. Raises: CommandError.

    A user to whom the access rules apply sends a token, so that the scheduler learns no secret.
    """
    if credentials.is_insecure:
        return {}
    needs_tls = credentials.tls.client_needs_tls or token.is_required
    if needs_tls and not is_encrypted and not is_loopback(host):
        raise CommandError(
            f"refusing to send credentials to {host} without TLS; use an https:// address, or "
            "leave out --url, or upgrade the scheduler"
        )
    if token.is_required or (token.token and credentials.tls.kerberos):
        return {"Authorization": f"{TOKEN_SCHEME} {token.token}"}
    if credentials.tls.kerberos:
        from protocol.security.kerberos import KerberosError, negotiate_header

        try:
            return {"Authorization": negotiate_header(host)}
        except KerberosError as error:
            raise CommandError(str(error)) from None
    is_operator = any(credentials.may(each, LinkRole.OPERATOR) for each in credentials.principals)
    try:
        name = credentials.principal_for(LinkRole.OPERATOR if is_operator else LinkRole.FRAMEWORK)
    except CredentialsError as error:
        raise MisuseError(str(error)) from None
    encoded = base64.b64encode(f"{name}:{credentials.secret_of(name)}".encode()).decode()
    return {"Authorization": f"Basic {encoded}"}
