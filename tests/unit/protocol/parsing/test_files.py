"""Encodings, line ends and limits of text files, and credentials lines that lost a word."""

import pytest

from protocol.credentials import CredentialsError, load_credentials, parse_credentials
from protocol.messages.link import LinkRole
from protocol.parsing.documents import DEPTH_MAX, parse_toml
from protocol.parsing.text_files import FILE_BYTES_MAX, FileError, read_json, read_toml

FORMS = [("utf-8", ""), ("utf-16-le", ""), ("utf-16-be", "")] + [
    (name, "\ufeff") for name in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")
]


@pytest.mark.parametrize(("encoding", "mark"), FORMS)
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_files_read_the_same_in_every_encoding(tmp_path, encoding, mark, line_end):
    def save(text):
        path = tmp_path / "file"
        path.write_bytes((mark + text.replace("\n", line_end)).encode(encoding))
        path.chmod(0o600)
        return str(path)

    assert read_toml(save('# é\na = """x\né"""\nb = 1\n')) == {"a": "x\né", "b": 1}
    assert read_json(save('{"a":\n"é"}\n')) == {"a": "é"}
    credentials = load_credentials(save("web sécret framework\nops other\n"))
    assert (credentials.principals, credentials.secret_of("web")) == (("web", "ops"), "sécret")


@pytest.mark.parametrize(
    ("content", "error"),
    [
        (b"a = " + b"[" * 5000 + b"]" * 5000, "nested more than 32"),
        (b"a = " + b"{b = " * 5000, "nested more than 32"),
        (b"\n" + b"a." * 20_000 + b"a = 1", "line 2 is nested"),
        (b"[" + b'"a".' * 20_000 + b"a]", "nested more than 32"),
        (b"#" * (FILE_BYTES_MAX + 1), "over the limit"),
        (b"a = " + b"9" * 5000, "too many digits"),
        (b'a = 1\nb = "\xe9"', "line 2 is not UTF-8"),
        ("a = \u201cb\u201d".encode(), "U\\+201C"),
    ],
    ids=range(8),
)
def test_unusable_file_is_refused_with_its_name(tmp_path, content, error):
    (tmp_path / "bad.toml").write_bytes(content)
    with pytest.raises(FileError, match=f"bad.toml.*{error}"):
        read_toml(str(tmp_path / "bad.toml"))


def test_strings_comments_and_floats_do_not_count_as_nesting():
    signs = "[.{" * DEPTH_MAX
    text = f'# {signs}\na = \'{signs}\'\nb = "\\"{signs}"\nc = """"\n{signs}""""\n'
    found = parse_toml(f"{text}d = [{'1.5, ' * 100}]")
    assert found == {"a": signs, "b": f'"{signs}', "c": f'"\n{signs}"', "d": [1.5] * 100}


@pytest.mark.parametrize(
    "line",
    [
        *("web  framework", "web Framework", "web agent,framework", "web agent, framework"),
        *("web framework # comment", "web s3cret,framework", "web #", 'web "" framework'),
        *("web ${SECRET} framework", "web framework s3cret", "// comment", '{"credentials": []}'),
    ],
)
def test_line_without_a_clear_secret_is_refused(line):
    with pytest.raises(CredentialsError, match="line 2") as caught:
        parse_credentials(f"ops secret\n{line}\n")
    assert "s3cret" not in str(caught.value)


def test_roles_may_have_spaces_and_capitals():
    credentials = parse_credentials("web s3cret Agent, framework\n")
    roles = {role for role in LinkRole if credentials.may("web", role)}
    assert roles == {LinkRole.AGENT, LinkRole.FRAMEWORK}


def test_comment_ends_only_at_a_line_end():
    assert parse_credentials("# old\u2028admin secret\nops secret").principals == ("ops",)
