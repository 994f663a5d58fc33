"""Which commands count as local scripts, and how the sent copies run."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from schedulers import local_scripts
from schedulers.local_scripts import TaskLayout, rewrite_command, rewrite_shell_command
from schedulers.run.job import JobOptions, make_job
from schedulers.run.local_files import advise_upload
from schedulers.task_options import Upload

SCRIPT = '#!/bin/bash -u\nparts=(a b)\necho "${parts[1]} $*"\n'


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    for name in ("home/bin", "sandbox", "private"):
        (tmp_path / name).mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "home")
    monkeypatch.setattr(local_scripts, "PRIVATE_DIRECTORIES", (f"{tmp_path}/private/",))
    for name in ("job.sh", "bin/job.sh", "date", "../private/job.sh"):
        Path(name).write_text(SCRIPT)
    Path("plain").write_text('echo "plain $*"\n')
    shutil.copy("/bin/echo", "compiled")
    return tmp_path / "home"


def run_in_sandbox(command, program):
    sandbox = Path("../sandbox").resolve()
    shutil.copy(program.upload.source, sandbox / program.upload.path)
    environment = {"PATH": os.defpath, "QUORATE_SANDBOX": str(sandbox)}
    return subprocess.check_output(command, cwd=sandbox, env=environment, text=True)


@pytest.mark.parametrize("word", ["./job.sh", "bin/job.sh", "../home/job.sh", "job.sh"])
def test_script_runs_with_its_interpreter_and_arguments(word):
    assert run_in_sandbox(*rewrite_command([word, "x  y", "$z"], TaskLayout())) == "b x  y $z\n"


def test_script_without_an_interpreter_runs_in_the_shell():
    assert run_in_sandbox(*rewrite_command(["./plain", "1"], TaskLayout())) == "plain 1\n"


def test_compiled_program_runs_directly():
    assert run_in_sandbox(*rewrite_command(["./compiled", "1"], TaskLayout())) == "1\n"


def test_script_may_start_a_shell_command():
    text, program = rewrite_shell_command("./job.sh $((1 + 1)) | tr b c", TaskLayout())
    assert run_in_sandbox(["/bin/sh", "-c", text], program) == "c 2\n"
    assert rewrite_shell_command("./job.sh$X", TaskLayout()) == ("./job.sh$X", None)


def test_agents_own_file_takes_precedence(home):
    path = home.parent / "private/job.sh"
    command, program = rewrite_command([str(path), "1"], TaskLayout())
    assert run_in_sandbox(command, program) == "b 1\n"  # The original is not executable.
    path.write_text('#!/bin/sh\necho "$0"\n')
    path.chmod(0o755)
    assert run_in_sandbox(command, program) == f"{path}\n"


@pytest.mark.parametrize(
    ("word", "layout"),
    [
        ("/bin/echo", TaskLayout()),
        ("{home}/job.sh", TaskLayout()),
        ("date", TaskLayout()),
        ("./compiled", TaskLayout(starts_in_sandbox=False)),
        ("./missing.sh", TaskLayout()),
        ("./bin", TaskLayout()),
        ("./job.sh", TaskLayout(has_image=True)),
        ("./job.sh", TaskLayout(has_uris=True)),
        ("./bin/job.sh", TaskLayout(mounts=["bin"])),
        ("./job.sh", TaskLayout(uploads=[Upload(Path("/etc/hosts"), "job.sh")])),
    ],
)
def test_command_that_the_agents_may_have_is_unchanged(word, layout, home):
    command = (word.format(home=home), "1")
    assert rewrite_command(command, layout) == (command, None)


def test_run_advises_an_upload_only_for_a_local_file():
    for word, advice in (("./job.sh", "add --upload ./job.sh"), ("./missing.sh", "")):
        given = advise_upload(make_job(JobOptions((word,), image="debian")), word)
        assert given.partition(", ")[2] == advice


def test_uploaded_program_runs_from_its_destination(home):
    uploads = [Upload(home / "bin", "tools"), Upload(home / "compiled", "/opt/solve")]
    command, program = rewrite_command([f"{home}/bin/job.sh"], TaskLayout(uploads, has_image=True))
    assert (command, program.upload) == (("/bin/bash", "-u", "/run/sandbox/tools/job.sh"), None)
    assert rewrite_command(["./compiled", "1"], TaskLayout(uploads))[0] == ("/opt/solve", "1")
