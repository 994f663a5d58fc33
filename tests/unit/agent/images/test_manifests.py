"""Manifests and configurations are read as the OCI specs and Docker define them."""

import json

import pytest

from agent.images import platforms
from agent.images.manifests import (
    Descriptor,
    Manifest,
    Platform,
    Runtime,
    check_image,
    decode,
    decode_runtime,
)
from protocol.parsing.signals import parse_signal


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (None, Runtime()),
        (dict.fromkeys(("User", "WorkingDir", "Env", "Cmd", "StopSignal", "Labels")), Runtime()),
        ({"Entrypoint": [""], "Cmd": "/app"}, Runtime(cmd=("/app",))),
        ({"StopSignal": "SIGQUIT", "Unknown": 1}, Runtime(stop_signal="SIGQUIT")),
    ],
)
def test_optional_fields_of_the_configuration(config, expected):
    assert decode_runtime(json.dumps({"config": config, "history": None}).encode()) == expected


def test_null_fields_of_a_manifest_are_absent():
    config = {"digest": "d", "annotations": None, "platform": None, "mediaType": None}
    content = json.dumps({"config": config, "layers": None, "manifests": None}).encode()
    assert decode(content, Manifest, "the manifest") == Manifest(Descriptor("d"))


@pytest.mark.parametrize(
    ("manifest", "text"),
    [
        (Manifest(schema_version=1), "obsolete schema 1"),
        (Manifest(Descriptor("d", media_type="application/x-chart")), "an artifact of type"),
        (Manifest(Descriptor("d"), tuple(map(Descriptor, map(str, range(129))))), "129 layers"),
    ],
)
def test_unusable_manifest_is_explained(manifest, text):
    with pytest.raises(ValueError, match=text):
        check_image(manifest)


def choose(monkeypatch, machine, offered):
    monkeypatch.setattr(platforms.platform, "machine", lambda: machine)
    monkeypatch.setattr(platforms, "_list_amd64_variants", lambda: ("", "v1", "v2"))
    manifests = []
    for name in offered.split():
        system, architecture, variant = (*name.split("/"), "", "")[:3]
        platform = Platform(architecture, system, variant) if architecture else None
        manifests.append(Descriptor(name, platform=platform))
    return platforms.choose_platform(tuple(manifests)).digest


@pytest.mark.parametrize(
    ("machine", "offered", "expected"),
    [
        ("x86_64", "any windows/amd64 linux/amd64/v3 linux/amd64", "linux/amd64"),
        ("x86_64", "linux/amd64/v4 linux/amd64/v2", "linux/amd64/v2"),
        ("x86_64", "unknown/unknown linux/x86_64", "linux/x86_64"),
        ("x86_64", "linux/arm64 any", "any"),
        ("aarch64", "linux/arm/v7 linux/arm64/v9 linux/arm64/v8", "linux/arm64/v8"),
        ("armv7l", "linux/arm/v5 linux/arm/v6 linux/arm/v7", "linux/arm/v7"),
        ("armv6l", "linux/arm/v7 linux/arm/v5", "linux/arm/v5"),
    ],
)
def test_best_platform_is_chosen(monkeypatch, machine, offered, expected):
    assert choose(monkeypatch, machine, offered) == expected


def test_missing_platform_lists_the_available_ones(monkeypatch):
    with pytest.raises(ValueError, match=r"available: linux/amd64/v4, linux/arm64$"):
        choose(monkeypatch, "x86_64", "linux/arm64 unknown/unknown linux/amd64/v4")


def test_spellings_of_the_stop_signal():
    valid = {"SIGQUIT": 3, "quit": 3, "3": 3, "SIGRTMIN+3": 37, "RTMAX-1": 63, "SIGWINCH": 28}
    expected = valid | dict.fromkeys(("", "SIGNONE", "99", "RTMAX+1", "_DFL", "9" * 5000), 0)
    assert {text: parse_signal(text) for text in expected} == expected
