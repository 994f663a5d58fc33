"""Names of images mean what their users are used to."""

import pytest

from agent.images.references import Kind, Reference, parse_reference

DIGITS = "a" * 64


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("debian", Reference(Kind.REGISTRY, "docker.io/library/debian", "latest")),
        ("debian:12", Reference(Kind.REGISTRY, "docker.io/library/debian", "12")),
        ("team/app:1", Reference(Kind.REGISTRY, "docker.io/team/app", "1")),
        ("docker.io/debian", Reference(Kind.REGISTRY, "docker.io/library/debian", "latest")),
        ("index.docker.io/debian:12", Reference(Kind.REGISTRY, "docker.io/library/debian", "12")),
        ("registry-1.docker.io/a/b", Reference(Kind.REGISTRY, "docker.io/a/b", "latest")),
        ("docker://debian:12", Reference(Kind.REGISTRY, "docker.io/library/debian", "12")),
        ("library/debian", Reference(Kind.REGISTRY, "docker.io/library/debian", "latest")),
        ("localhost:5000", Reference(Kind.REGISTRY, "docker.io/library/localhost", "5000")),
        ("Registry/app", Reference(Kind.REGISTRY, "registry/app", "latest")),
        ("[::1]:5000/app:1", Reference(Kind.REGISTRY, "[::1]:5000/app", "1")),
        (f"a:1@sha256:{DIGITS}", Reference(Kind.REGISTRY, "docker.io/library/a", "1", DIGITS)),
        ("host:5000/a/b", Reference(Kind.REGISTRY, "host:5000/a/b", "latest")),
        ("localhost/a:1", Reference(Kind.REGISTRY, "localhost/a", "1")),
        (f"h.de/a@sha256:{DIGITS}", Reference(Kind.REGISTRY, "h.de/a", "", DIGITS)),
        ("oci:/srv/images/app:1.2", Reference(Kind.LAYOUT, "/srv/images/app", "1.2")),
        ("oci:https://h:80/app", Reference(Kind.LAYOUT, "https://h:80/app")),
        ("oci:http://h:80:base", Reference(Kind.LAYOUT, "http://h:80", "base")),
        ("oci:http://h:80", Reference(Kind.LAYOUT, "http://h:80")),
        ("oci:http://h:base", Reference(Kind.LAYOUT, "http://h", "base")),
        ("/srv/app.tar", Reference(Kind.ARCHIVE, "/srv/app.tar")),
        ("https://h/app.tgz", Reference(Kind.ARCHIVE, "https://h/app.tgz")),
        ("https://u:p@h/app.tar?a=@", Reference(Kind.ARCHIVE, "https://u:p@h/app.tar?a=@")),
        (
            f"https://u:p@h/a@sha256:{DIGITS}",
            Reference(Kind.ARCHIVE, "https://u:p@h/a", "", DIGITS),
        ),
        ("oci:https://u:p@h/app:1", Reference(Kind.LAYOUT, "https://u:p@h/app", "1")),
        ("dir:/srv/root", Reference(Kind.DIRECTORY, "/srv/root")),
    ],
)
def test_name_says_where_an_image_is(text: str, expected: Reference) -> None:
    assert parse_reference(text) == expected


def test_names_without_a_host_are_of_the_operators_registry() -> None:
    assert parse_reference("app:1", "r.de:5000").location == "r.de:5000/app"
    assert parse_reference("app:1", "https://r.de/mirror/").location == "r.de/mirror/app"
    assert parse_reference("app:1", "index.docker.io").location == "docker.io/library/app"
    assert parse_reference("app:1", "oci:/srv/images") == Reference(
        Kind.LAYOUT, "/srv/images/app", "1"
    )


@pytest.mark.parametrize(
    "text",
    [
        "",
        "A",
        "a b",
        "a:",
        "a@sha256:1",
        "a@",
        "u:p@h.de/a",
        "a/../b",
        "h.de/",
        "a:b c",
        "h.de?/a",
        "a" * 300,
    ],
)
def test_what_is_no_name_is_refused(text: str) -> None:
    with pytest.raises(ValueError):
        parse_reference(text)
