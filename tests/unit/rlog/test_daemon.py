"""A member's process reports a fatal error once."""

import asyncio
import gc

import pytest

from protocol.errors import NewerLog
from rlog.server.config import MemberConfig
from rlog.server.daemon import serve_until_stopped


class BrokenMember:
    """Reports its error through the callback and raises it, as an unreadable snapshot does."""

    replicated_log = None

    def explain_unready(self):
        return "the log is not open"

    async def start(self):
        self.on_broken(NewerLog("unknown key"))
        raise NewerLog("unknown key")

    async def stop(self):
        pass


def test_error_at_startup_is_not_logged_a_second_time():
    reports = []

    async def main():
        asyncio.get_running_loop().set_exception_handler(
            lambda loop, report: reports.append(report)
        )
        with pytest.raises(NewerLog):
            await serve_until_stopped(BrokenMember(), MemberConfig())
        gc.collect()

    asyncio.run(main())
    assert reports == []
