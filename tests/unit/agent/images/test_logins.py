"""Login files are read in the formats of Docker and Podman. No test contacts a registry."""

import codecs
import json

import pytest

from agent.images.logins import Login, find_login

AUTH = {"auth": "dTpw"}  # u:p


def find(tmp_path, content, location="r.example/team/app"):
    path = tmp_path / "config.json"
    path.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    path.chmod(0o600)
    return find_login(str(path), location)


@pytest.mark.parametrize(
    "content",
    [
        {"auths": {"r.example": AUTH}, "credsStore": None},
        {"auths": {"https://r.example/v2/": AUTH}},
        {"auths": {"http://R.example/": {"username": "u", "password": "p", "email": "e"}}},
        {"auths": {"r.example": {"username": "u", **AUTH}}},
        {"auths": {"r.example": {"auth": "eDp5"}, "r.example/team": AUTH, "r.example/te": {}}},
        {"r.example": AUTH},
        {"auths": {"r.example": AUTH}, "credsStore": "not-installed"},
        codecs.BOM_UTF8 + json.dumps({"auths": {"r.example": AUTH}}).encode(),
    ],
)
def test_formats(tmp_path, content):
    assert find(tmp_path, content) == Login(b"u:p")


@pytest.mark.parametrize("key", ["https://index.docker.io/v1/", "docker.io", "index.docker.io"])
def test_keys_of_docker_hub(tmp_path, key):
    assert find(tmp_path, {"auths": {key: AUTH}}, "docker.io/library/debian") == Login(b"u:p")


@pytest.mark.parametrize("key", ["r.example:5000", "r.example.org", "r.example/te", "docker.io"])
def test_login_of_another_registry_or_namespace_is_not_used(tmp_path, key):
    assert find(tmp_path, {"auths": {key: AUTH}}) == Login()


@pytest.mark.parametrize("content", [b"", {"auths": None}, {"auths": {}, "psFormat": "table"}])
def test_file_without_logins(tmp_path, content):
    assert find(tmp_path, content) == Login()


def test_tokens(tmp_path):
    content = {"auths": {"r.example": {"identitytoken": "i", "registrytoken": "r"}}}
    assert find(tmp_path, content) == Login(identity_token="i", registry_token="r")


def test_credential_helper(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    content = {"credsStore": "other", "credHelpers": {"r.example": "test"}}
    assert "docker-credential-test is not on the agent's PATH" in find(tmp_path, content).problem
    helper = tmp_path / "docker-credential-test"
    helper.write_text("""#!/bin/sh\nread host\nprintf '{"Username":"%s","Secret":"%s"}' $1 $host""")
    helper.chmod(0o755)
    assert find(tmp_path, content) == Login(b"get:r.example")


@pytest.mark.parametrize(
    "content", [b"[", [], {"auths": []}, {"auths": {"r.example": {"auth": "ä"}}}]
)
def test_invalid_file_is_named(tmp_path, content):
    with pytest.raises(ValueError, match=r"config\.json"):
        find(tmp_path, content)
