"""The registry client uses HEAD, keeps tokens, retries, and falls back to the cached tag."""

import hashlib
import json
import os
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import pytest

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.connections import HttpContext
from agent.fetcher.http import HttpStatusError
from agent.fetcher.transfer import Transfer
from agent.images.logins import Login
from agent.images.puller import ImageRules, Puller
from agent.images.registry_auth import authorize
from tests.support.http_servers import answering, refusing_port, respond, web
from tests.support.images import build, registry_of
from tests.unit.agent.fetcher.test_fetcher import rules_of

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
HEAD, GET = ("HEAD", "manifests"), ("GET", "manifests")
TOKEN, BLOB = ("GET", "token"), ("GET", "blobs")


@pytest.fixture
def pull(store, monkeypatch):
    """Pull as one agent does, with shared sessions. Retries have no delay."""
    monkeypatch.setattr(Cancellation, "sleep", lambda self, duration_s: None)
    rules = ImageRules(rules_of(store.layers), "unused")
    return lambda name: Puller(store, rules, None, Transfer(1 << 20)).pull(name)


@pytest.fixture
def registry(tmp_path):
    """The handler class of a running registry. `name` is its image."""
    layout = tmp_path / "layout"
    digest = build(layout, [{"a": b"1"}], Cmd=["one"])
    kind = registry_of(layout, is_open=True)
    with web(tmp_path, kind) as address:
        kind.layout, kind.digest = layout, digest
        kind.name = f"{address.removeprefix('http://')}/team/app:1"
        yield kind


def test_start_of_a_cached_image_is_one_head_request(pull, registry):
    image = pull(registry.name)
    assert registry.requests.count(TOKEN) == 1
    registry.requests.clear()
    assert pull(registry.name) == image
    assert registry.requests == [HEAD]
    registry.token = "t2"
    assert pull(registry.name) == image
    assert registry.requests == [HEAD, HEAD, TOKEN, HEAD]


def test_concurrent_first_starts_pull_once(pull, registry):
    with ThreadPoolExecutor(4) as threads:
        assert len(set(threads.map(pull, [registry.name] * 4))) == 1
    assert registry.requests.count(GET) == 2  # The index and the manifest.


def test_moved_tag_is_pulled_and_never_replaced_by_the_old_image(pull, registry):
    pull(registry.name)
    build(registry.layout, [{"a": b"1"}], Cmd=["two"])
    registry.faults[GET] = [429] * 5
    with pytest.raises(HttpStatusError, match="HTTP 429"):
        pull(registry.name)
    assert pull(registry.name).runtime.cmd == ("two",)


def test_each_request_outlives_transient_failures(pull, registry):
    registry.faults |= {request: [429, 0, 502] for request in (HEAD, GET, TOKEN, BLOB)}
    assert pull(registry.name).runtime.cmd == ("one",)
    assert not any(registry.faults.values())


def test_cached_tag_is_used_during_an_outage_but_not_after_a_refusal(pull, registry):
    image = pull(registry.name)
    for status in (0, 429, 503):
        registry.faults[HEAD] = [status] * 2
        assert pull(registry.name) == image
        assert not registry.faults[HEAD]
    for status in (403, 404):
        registry.faults |= {HEAD: [status], GET: [status]}
        with pytest.raises(ValueError, match="no such image, or denies access"):
            pull(registry.name)


def test_cached_tag_is_used_if_connections_are_refused(pull, store, registry):
    image = pull(registry.name)
    with refusing_port() as port:
        with pytest.raises(OSError, match="Connection refused"):
            pull(f"127.0.0.1:{port}/app:1")
        store.remember(f"tag 127.0.0.1:{port}/app:1", image)
        assert pull(f"127.0.0.1:{port}/app:1") == image


def test_registry_without_head_is_read_with_get(pull, registry):
    registry.faults[HEAD] = [405]
    assert pull(registry.name).runtime.cmd == ("one",)


def test_record_of_an_older_version_is_refreshed_if_possible(pull, store, registry):
    name = f"{registry.name}@{registry.digest}"
    image = pull(name)
    record = store.layers.parent / "records" / hashlib.sha256(registry.digest.encode()).hexdigest()
    record.write_text(json.dumps({"layers": image.layers}))
    registry.faults[GET] = [503] * 5
    assert pull(name).layers == image.layers
    assert pull(name) == image


def test_challenge_of_a_redirect_target_is_not_answered(pull, tmp_path):
    def challenge(handler):
        respond(handler, 401, WWW_Authenticate=f'Bearer realm="{other}/token"')

    foreign = answering(challenge)
    with (
        web(tmp_path, foreign) as other,
        web(tmp_path, answering(lambda each: respond(each, 307, Location=other))) as address,
        pytest.raises(ValueError, match="denies access"),
    ):
        pull(f"{address.removeprefix('http://')}/app")
    assert foreign.answers == [401]


@pytest.mark.parametrize("login", [Login(b"u:p"), Login(b"u:", identity_token="refresh")])
def test_token_request_follows_the_challenge(tmp_path, login):
    seen = {}

    def answer(handler):
        body = handler.rfile.read(int(handler.headers.get("Content-Length", 0))).decode()
        seen.update(urllib.parse.parse_qsl(f"{handler.path.partition('?')[2]}&{body}"))
        seen["login"] = handler.headers["Authorization"]
        respond(handler, 200, b'{"token": null, "access_token": "t"}')

    context = HttpContext()
    with web(tmp_path, answering(answer)) as address:
        challenge = f'Basic realm="x", bearer Realm="{address}/t?a=1", service=s,scope="r:a:x,y"'
        assert authorize(challenge, login, "app", context, is_tls=False).header == "Bearer t"
        with pytest.raises(ValueError, match="refusing to send the login over plain HTTP"):
            authorize(challenge, login, "app", context, is_tls=True)
    context.cancellation.release()
    assert (seen["a"], seen["service"], seen["scope"]) == ("1", "s", "r:a:x,y")
    expected = (None, "refresh") if login.identity_token else ("Basic dTpw", None)
    assert (seen["login"], seen.get("refresh_token")) == expected
