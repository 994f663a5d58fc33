"""What `quorate run` makes of the options about isolation."""

import pytest

from protocol.messages.values import Isolation, ProcessLimit
from schedulers.run.errors import JobError
from schedulers.run.task_flags import UNLIMITED, IsolationOptions, make_isolation


def test_options_are_read_as_people_write_them() -> None:
    options = IsolationOptions(
        capabilities=("cap_net_admin", "SYS_PTRACE"),
        process_limits=("nofile=1024:4096", "CORE=unlimited"),
        write_max="20MiB",
    )
    assert make_isolation(options) == Isolation(
        capabilities=("NET_ADMIN", "SYS_PTRACE"),
        process_limits=(
            ProcessLimit("NOFILE", 1024, 4096),
            ProcessLimit("CORE", UNLIMITED, UNLIMITED),
        ),
        write_bytes_max=20 << 20,
    )


@pytest.mark.parametrize(
    "options",
    [
        IsolationOptions(process_limits=("nofile",)),
        IsolationOptions(process_limits=("nofile=many",)),
        IsolationOptions(capabilities=("root",)),
        IsolationOptions(read_max="fast"),
    ],
)
def test_options_that_mean_nothing_are_refused(options: IsolationOptions) -> None:
    with pytest.raises(JobError):
        make_isolation(options)
