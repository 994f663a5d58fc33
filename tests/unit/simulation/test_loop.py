"""The virtual loop does with the processes on it what real loops do."""

import random

from quorate.testing.loop import Process, VirtualLoop


def test_a_paused_process_runs_nothing_that_was_cancelled_before_its_turn() -> None:
    loop, process, ran = VirtualLoop(random.Random(1)), Process("m1"), list[str]()
    inside = process.enter()
    deadline = inside.run(loop.call_later, 1.0, ran.append, "deadline")
    inside.run(loop.call_later, 0.5, deadline.cancel)
    inside.run(loop.call_later, 1.5, ran.append, "else")
    loop.pause(process, 2.0)
    loop.call_later(3.0, loop.stop)
    loop.run_forever()
    loop.close()
    assert ran == ["else"]
