"""Finds a registry's credentials in a login file of Docker or Podman, or through a helper."""

import base64
import os
import subprocess
from dataclasses import dataclass, field

import msgspec

from agent.images.manifests import decode
from agent.images.references import DOCKER, DOCKER_ALIASES
from protocol.parsing.text_files import read_stream

DOCKER_LOGIN = "https://index.docker.io/v1/"  # The key that `docker login` uses for Docker Hub.
FILE_BYTES_MAX = 4 << 20
HELPER_TIMEOUT_S = 30.0  # Helpers of cloud providers make network requests.
TOKEN_USER = "<token>"  # noqa: S105 - a helper's user name if the secret is an identity token


@dataclass(frozen=True, slots=True)
class Login:
    """A registry's credentials. All fields are empty for anonymous access."""

    pair: bytes = field(default=b"", repr=False)  # user:password
    identity_token: str = field(default="", repr=False)  # An OAuth 2 refresh token.
    registry_token: str = field(default="", repr=False)  # A bearer token for the registry itself.
    problem: str = ""  # The failure of a credential helper. Public images can still be pulled.


class _Entry(msgspec.Struct, frozen=True):
    auth: str = ""
    username: str = ""
    password: str = ""
    identitytoken: str = ""
    registrytoken: str = ""


class _File(msgspec.Struct, frozen=True, rename="camel"):
    auths: dict[str, _Entry] = {}
    cred_helpers: dict[str, str] = {}
    creds_store: str = ""


class _HelperOutput(msgspec.Struct, frozen=True, rename="pascal"):
    username: str = ""
    secret: str = ""


def find_login(path: str, location: str) -> Login:
    """Return the credentials for `location`, which is host/repository.

    Raises: ValueError.
    """
    if not path:
        return Login()
    known, host = _read_file(path), location.partition("/")[0]
    helpers = {_normalize(key): name for key, name in known.cred_helpers.items()}
    helper = helpers.get(host, known.creds_store)
    from_helper = _call_helper(helper, host) if helper else Login()
    if from_helper.pair or from_helper.identity_token:
        return from_helper
    # Podman's keys may name a namespace or a repository. The longest match wins.
    entries = {_normalize(key): entry for key, entry in known.auths.items() if entry != _Entry()}
    matches = [key for key in entries if f"{location}/".startswith(f"{key}/")]
    if not matches:
        return from_helper
    entry = entries[max(matches, key=len)]
    pair = f"{entry.username}:{entry.password}".encode() if entry.username else b""
    if entry.auth and not entry.password:
        try:
            pair = base64.b64decode(f"{entry.auth}==")
        except ValueError:
            raise ValueError(f"the auth value for {host} in {path} is not Base64") from None
    return Login(pair, entry.identitytoken, entry.registrytoken)


def _read_file(path: str) -> _File:
    try:
        with open(path, "rb") as file:
            if os.fstat(file.fileno()).st_mode & 0o077:
                raise ValueError(f"{path} can be read by others; chmod 600 it")
            content = read_stream(file, path, FILE_BYTES_MAX).strip().encode() or b"{}"
    except OSError as error:
        raise ValueError(f"cannot read {path} (image_logins): {error.strerror}") from None
    known: _File = decode(content, _File, path)
    if known != _File():
        return known
    # The older .dockercfg format has the entries at the top level.
    top: dict[str, msgspec.Raw] = msgspec.json.decode(content, type=dict[str, msgspec.Raw])
    raw = {key: bytes(value) for key, value in top.items()}
    return _File({key: decode(each, _Entry, path) for key, each in raw.items() if each[:1] == b"{"})


def _normalize(key: str) -> str:
    """Return a key as a host with an optional namespace. The path of a URL is ignored."""
    _, separator, rest = key.partition("://")
    host, _, namespace = (rest or key).strip("/").partition("/")
    host = DOCKER if host.lower() in DOCKER_ALIASES else host.lower()
    return host if separator or namespace in ("", "v1", "v2") else f"{host}/{namespace}"


def _call_helper(name: str, host: str) -> Login:
    program = f"docker-credential-{name}"
    server = DOCKER_LOGIN if host == DOCKER else host
    try:
        done = subprocess.run(
            (program, "get"),
            input=server.encode(),
            capture_output=True,
            timeout=HELPER_TIMEOUT_S,
            check=True,
        )
        found: _HelperOutput = decode(done.stdout, _HelperOutput, "its output")
    except FileNotFoundError:
        return Login(problem=f"the credential helper {program} is not on the agent's PATH")
    except (OSError, ValueError, subprocess.SubprocessError):
        return Login(problem=f"the credential helper {program} returned no login for {host}")
    if found.username == TOKEN_USER:
        return Login(identity_token=found.secret)
    return Login(f"{found.username}:{found.secret}".encode() if found.secret else b"")
