"""Local files and folders become the files of a task."""

import os
import shutil

import pytest

from protocol.model.stored_content import UPLOAD_BYTES_MAX
from schedulers.sdk.task_fields import File
from schedulers.uploads import UploadError, describe_upload


def test_only_small_text_is_inline(tmp_path):
    path = tmp_path / "script"
    path.write_text("echo é\n")
    path.chmod(0o700)
    assert describe_upload(path, "s") == File("s", content="echo é\n", mode="0755")
    for content in (b"\xff", b"\0", b"a" * 4000):
        path.write_bytes(content)
        assert describe_upload(path, "s").digest.startswith("sha256:")


def test_digest_of_a_folder_depends_on_its_content_alone(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    (first / "lib").mkdir(parents=True)
    (first / "lib/a.py").write_text("a")
    (first / "link").symlink_to("lib/a.py")
    shutil.copytree(first, second, symlinks=True)
    os.utime(second / "lib/a.py", (1, 1))
    (second / "lib/a.py").chmod(0o600)
    os.mkfifo(second / "pipe")
    assert describe_upload(first, "app") == describe_upload(second, "app")
    (second / "lib/a.py").chmod(0o700)
    assert describe_upload(first, "app") != describe_upload(second, "app")


def test_large_input_is_refused_before_it_is_read(tmp_path):
    with (tmp_path / "large").open("wb") as file:
        file.truncate(UPLOAD_BYTES_MAX << 12)
    for path in (tmp_path, tmp_path / "large"):
        with pytest.raises(UploadError, match=r"more than 16 MiB; .* URI.* shared folder"):
            describe_upload(path, "input")


def test_unusable_source_is_named(tmp_path):
    with pytest.raises(UploadError, match="absent: No such file"):
        describe_upload(tmp_path / "absent", "f")
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(UploadError, match="neither a regular file nor a folder"):
        describe_upload(tmp_path / "pipe", "f")
