"""Every container sees its sandbox, with its volumes, at the same path."""

import pytest

from agent.containerizer.interface import MountedVolume
from protocol.model.sandbox import SANDBOX_PATH
from tests.integration.containers.test_rootfs import run_script_by
from tests.support.containers import needs_root
from tests.support.effort import effort
from tests.support.rootfs import make_root
from tests.support.runtimes import NAMES

pytestmark = needs_root


@pytest.mark.parametrize("backend", effort(["native"], ["native", *NAMES]))
@pytest.mark.parametrize("has_image", [False, True])
def test_the_sandbox_and_its_volumes_have_a_fixed_path(tmp_path, backend, has_image):
    volume = tmp_path / "volume"
    volume.mkdir()
    (volume / "table").write_text("row\n")
    layers = (str(make_root(tmp_path / "root")),) if has_image else ()
    script = f"""
        echo new > {SANDBOX_PATH}/file && cat file {SANDBOX_PATH}/data/table
        echo changed > {SANDBOX_PATH}/data/table || echo read-only
    """
    volumes = (MountedVolume(str(volume), "data", True),)
    output = run_script_by(backend, tmp_path, script, layers=layers, volumes=volumes)
    assert output == "new\nrow\nread-only\n"
