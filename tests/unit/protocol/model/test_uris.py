"""What is shown of a URI lets nobody in."""

import pytest

from protocol.model.uris import redact_secrets


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("http://u:p%2F@host:80/x", "http://host:80/x"),
        ("http://u:p@@host/x", "http://host/x"),
        ("http://u:it's@host/x", "http://host/x"),
        ("https://host/a@b.tar?X-Amz-Signature=1&b=@", "https://host/a@b.tar?…"),
        ("oci:https://u@host/app:1", "oci:https://host/app:1"),
        ("from 'http://u:p@a/?s' to 'http://b/c'.", "from 'http://a/?…' to 'http://b/c'."),
        ("http://a/b?c=d:e: not found", "http://a/b?…: not found"),
        ("s3://bucket/key#part", "s3://bucket/key?…"),
        ("https://host/a:b@c", "https://host/a:b@c"),
        ("image u:p@host.io/app:1", "image host.io/app:1"),
        ("app:1@sha256:0", "app:1@sha256:0"),
        ("/srv/file?x", "/srv/file?x"),
        ("host:5000/team/app@sha256:0", "host:5000/team/app@sha256:0"),
    ],
)
def test_users_and_queries_are_not_shown(text: str, shown: str) -> None:
    assert redact_secrets(text) == shown


@pytest.mark.parametrize("piece", ["a.", "a:", "a://", "://?", "://'", "'a:", "@", "a@b:"])
def test_masters_are_not_held_up_by_long_texts(piece: str) -> None:
    """The first would take half an hour if it took the square of its length."""
    text = 500_000 * piece
    assert len(redact_secrets(text)) <= len(text)
