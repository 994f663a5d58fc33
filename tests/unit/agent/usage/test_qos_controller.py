"""Quality: borrowers are held back first, and ended only when that does not help."""

from agent.usage.qos_controller import (
    CALM_MIN,
    EVICTION_ROUNDS,
    FULL_SHARE,
    SHARE_MIN,
    Corrections,
    Interference,
    QosController,
    RevocableTask,
)

TWO = {1: RevocableTask(1, 0, 100, 50), 2: RevocableTask(2, 0, 50, 50)}
CPU, MEMORY = Interference(cpu="it waits"), Interference(memory="little is left")


def test_borrowers_run_as_they_like_while_all_is_well() -> None:
    governor = QosController()
    assert governor.update(TWO, Interference()).shares == {
        1: FULL_SHARE,
        2: FULL_SHARE,
    }  # as an earlier agent left
    assert governor.update(TWO, Interference()) == Corrections()


def test_borrowers_are_held_back_by_half_at_a_time() -> None:
    governor = QosController()
    shares = [governor.update(TWO, CPU).shares.get(1) for _ in range(6)]
    assert shares == [500, 250, 125, 62, SHARE_MIN, None]


def test_one_is_ended_when_holding_back_does_not_help() -> None:
    governor = QosController()
    ended = [governor.update(TWO, CPU).ended for _ in range(5 + EVICTION_ROUNDS)]
    assert ended == [0] * (4 + EVICTION_ROUNDS) + [2]  # the newest


def test_borrower_that_does_nothing_is_not_ended_for_those_that_wait() -> None:
    governor = QosController()
    idle = {1: RevocableTask(1, 0, 100, 0)}
    assert [governor.update(idle, CPU).ended for _ in range(20)] == [0] * 20
    assert (
        governor.update(idle, Interference(memory="nothing is left", is_critical=True)).ended == 1
    )


def test_who_holds_most_memory_is_ended_at_once_when_it_is_critical() -> None:
    critical = Interference(memory="nothing is left", is_critical=True)
    assert QosController().update(TWO, critical).ended == 1
    low = {**TWO, 3: RevocableTask(3, -1, 1, 0)}
    assert QosController().update(low, critical).ended == 3  # of the lowest priority


def test_borrowers_get_back_what_they_had_when_it_is_over() -> None:
    governor = QosController()
    for _ in range(2):
        governor.update(TWO, MEMORY)
    shares = [governor.update(TWO, Interference()).shares.get(1) for _ in range(CALM_MIN + 2)]
    assert shares == [None] * (CALM_MIN - 1) + [500, FULL_SHARE, None]


def test_new_borrower_is_held_like_the_others() -> None:
    governor = QosController()
    governor.update(TWO, CPU)
    assert governor.update({**TWO, 3: RevocableTask(3, 0, 1, 0)}, Interference()).shares == {3: 500}


def test_nobody_is_held_where_nobody_borrows() -> None:
    governor = QosController()
    governor.update(TWO, CPU)
    assert governor.update({}, CPU) == Corrections()
    assert governor.share == FULL_SHARE
