"""Faults that follow on each other as chance alone hardly ever lets them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rlog.raft.syncobj_adapter import Role
from tests.simulation.raft.checker import Violation
from tests.simulation.raft.faults import partitions
from tests.simulation.raft.member import Member

if TYPE_CHECKING:
    from tests.simulation.raft.faults.faults import Storm

STEP_S = 0.001
GAP_S = 0.02
PATIENCE_S = 0.5
TIRED_S = 1.3  # after which a slow leader was replaced
SLOW_S = 0.8  # more than one election timeout, and less than two


def suspend(member: Member, for_s: float) -> None:
    """Stop a machine: what runs on it does not even know that time has passed."""
    member.ledger.seen["suspended"] += 1
    member.paused_until_s = member.agenda.now_s + for_s
    member.clock.stand(for_s)


def find_leaders(storm: Storm) -> list[Member]:
    """Return all who lead, or believe to."""
    return [m for m in storm.members if m.is_running and m.raft.role == Role.LEADER]


# Two candidates in one term, and a voter that dies between their requests


def let_rivals_stand(storm: Storm) -> None:
    """Let a leader ask two members to take over, who cannot hear each other, one slow."""
    _find_rivals(storm, storm.agenda.now_s + PATIENCE_S)


def _find_rivals(storm: Storm, until_s: float) -> None:
    for leader in find_leaders(storm):
        leader.raft.is_transferring = True  # or something would always be on its way
        storm.agenda.after(0.1, setattr, leader.raft, "is_transferring", False)
        if len(ready := _able_to_lead(leader)) > 1:
            _let_stand(storm, leader, *storm.rng.sample(ready, 2))
            return
    if storm.agenda.now_s < until_s:
        storm.agenda.after(STEP_S, _find_rivals, storm, until_s)


def _able_to_lead(leader: Member) -> list[str]:
    """Return the other voters who hold all that a leader holds."""
    raft = leader.raft
    others = [name for name in raft.configuration.voters if name in raft.peers]
    return [n for n in others if raft._progress[n].trusted.match == raft.storage.last]


def _let_stand(storm: Storm, leader: Member, one: str, other: str) -> None:
    storm.ledger.seen["rivals"] += 1
    storm.wire.cut(one, other)
    storm.agenda.after(0.3, storm.wire.connect, one, other)
    storm.wire.members[other].write_s = 0.05
    rest = sorted({*leader.raft.configuration.voters} - {leader.config.name, one, other})
    if len(rest) > 1 and storm.rng.random() < 0.5:
        _split_votes(storm, one, other, rest)
    for name in (one, other):
        leader.raft.transfer_leadership(name)


def _split_votes(storm: Storm, one: str, other: str, rest: list[str]) -> None:
    """Leave one voter to the slower rival, and the others to the first; votes arrive twice."""
    storm.ledger.seen["votes split"] += 1
    storm.wire.votes_twice_until_s = storm.agenda.now_s + 0.3
    for rival, voters in ((one, rest[:1]), (other, rest[1:])):
        for name in voters:
            storm.wire.cut(rival, name)
            storm.agenda.after(0.3, storm.wire.connect, rival, name)


# A follower that was away, or that hears its leader now and then only


def let_followers_return(storm: Storm) -> None:
    """Disturb one follower after the other; who leads must lead on, as a majority hears it."""
    if not storm.is_blowing:
        return
    for leader in find_leaders(storm)[:1]:
        name, names = leader.config.name, list(storm.wire.members)
        follower = storm.rng.choice([other for other in names if other != name])
        lasts_s = 0.2 + storm.rng.random()
        until_s = storm.agenda.now_s + lasts_s
        way = storm.rng.choice(("away", "flapping", "deaf", "paused"))
        storm.ledger.seen[f"one {way} and back"] += 1
        if way == "away":
            storm.wire.part(partitions.divide(names, [follower]))
            storm.agenda.after(lasts_s, storm.wire.heal)
        elif way == "flapping":
            storm.wire.flap(name, follower, until_s)
        elif way == "deaf":
            storm.wire.silence([(name, follower)], lasts_s)
        else:
            storm.wire.members[follower].paused_until_s = until_s
        storm.agenda.after(lasts_s + PATIENCE_S, _see_lead_on, storm, leader, leader.raft.term)
    storm.agenda.after(2.0, let_followers_return, storm)


def _see_lead_on(storm: Storm, leader: Member, term: int) -> None:
    if leader.raft.role != Role.LEADER or leader.raft.term != term:
        raise Violation(f"{leader.config.name} leads no more, though a majority heard it")


# A leader that has become patient, and followers that still are, or no longer


def try_patience(storm: Storm) -> None:
    """Let a slow leader be replaced, which makes all patient; let the next be slow, or cut off."""
    is_slow = storm.rng.random() < 0.5
    storm.agenda.after(_tire(storm), _slow_down if is_slow else _restart_followers, storm)


def _tire(storm: Storm) -> float:
    """Hold a leader until another is elected; return after how many seconds it is heard again."""
    for leader in find_leaders(storm):
        _hold(storm, leader, storm.agenda.now_s + TIRED_S - 0.1)
    return TIRED_S


def _slow_down(storm: Storm) -> None:
    """Hold what a leader says and hears for longer than an election timeout; all wait for it."""
    if not storm.is_blowing:
        return
    leaders = find_leaders(storm)
    if leaders and not leaders[0].raft.is_leading:  # it was elected just now: nobody has heard it
        storm.agenda.after(0.01, _slow_down, storm)
        return
    if not leaders or any(m.raft._election_timeout_s <= SLOW_S for m in storm.members):
        storm.agenda.after(_tire(storm), _slow_down, storm)  # nobody was replaced yet
        return
    storm.ledger.seen["slow and waited for"] += 1
    _hold(storm, leaders[0], storm.agenda.now_s + SLOW_S)
    term = leaders[0].raft.term
    storm.agenda.after(SLOW_S + PATIENCE_S, _see_lead_on, storm, leaders[0], term)


def _hold(storm: Storm, leader: Member, until_s: float) -> None:
    for other in storm.wire.members:
        if other != leader.config.name:
            storm.wire.stall(leader.config.name, other, until_s)
            storm.wire.stall(other, leader.config.name, until_s)


def _restart_followers(storm: Storm) -> None:
    """Restart the followers in turn, which forget their patience, and cut the leader off."""
    leaders = find_leaders(storm)
    if not leaders and storm.is_blowing:
        storm.agenda.after(0.1, _restart_followers, storm)
    for leader in leaders[:1]:
        storm.ledger.seen["followers forgot"] += 1
        for number, member in enumerate(m for m in storm.members if m is not leader):
            storm.agenda.after(number * 0.5, member.crash)
            storm.agenda.after(number * 0.5 + 0.02, storm.start, member)
        storm.agenda.after(1.2, _silence_leader, storm, leader)


def _silence_leader(storm: Storm, leader: Member) -> None:
    if not storm.is_blowing:
        return  # nobody would let it be heard again
    _hold(storm, leader, float("inf"))
    _see_one_lead(storm)


def _see_one_lead(storm: Storm) -> None:
    leading = [m.config.name for m in storm.members if m.is_running and m.raft.is_leading]
    if len(leading) > 1:
        raise Violation(f"{' and '.join(leading)} lead at once")
    if storm.is_blowing:
        storm.agenda.after(0.01, _see_one_lead, storm)


# A leader of the past, and a member that does not know any more that it is past


def let_past_lead(storm: Storm) -> None:
    """Suspend a leader until there is another; let who helped that one lose its disk and meet it.

    The newer leader is cut off meanwhile from both.
    """
    for leader in find_leaders(storm)[:1]:
        alone = partitions.divide(list(storm.wire.members), [leader.config.name])
        storm.wire.part(alone)
        suspend(leader, 5.0)
        _find_next(storm, leader, storm.agenda.now_s + 4.0)


def _find_next(storm: Storm, past: Member, until_s: float) -> None:
    term = past.raft.term
    following = [m for m in find_leaders(storm) if m is not past and m.raft.is_leading]
    if following and following[0].raft.term > term and following[0].raft.committed > 0:
        # Let it commit a little with the help of the others.
        storm.agenda.after(0.05, _bring_together, storm, past, following[0])
    elif storm.agenda.now_s < until_s and past.is_open:
        storm.agenda.after(0.01, _find_next, storm, past, until_s)
    else:
        past.paused_until_s = 0.0
        storm.wire.heal()


def _bring_together(storm: Storm, past: Member, present: Member) -> None:
    names = [past.config.name, present.config.name]
    others = [m for m in storm.members if m.config.name not in names]
    losing = [m for m in others if storm.roster.may_lose_disk(m)]
    storm.wire.heal()
    if losing:
        storm.ledger.seen["met the past"] += 1
        loser = storm.rng.choice(losing)
        storm.wire.part(partitions.divide(list(storm.wire.members), [names[0], loser.config.name]))
        loser.lose_disk()
        storm.agenda.after(0.01, storm.start, loser)
        storm.agenda.after(0.02, storm.wire.connect, *sorted((names[0], loser.config.name)))
        storm.agenda.after(0.5 + storm.rng.random(), storm.wire.heal)
    past.clock.stand(0.0)
    past.paused_until_s = 0.0


# Changes of the members by a leader that is cut off


def change_amid_partition(storm: Storm) -> None:
    """Leave a leader with a minority, and let it change the members until it knows."""
    for leader in find_leaders(storm)[:1]:
        rest = [name for name in storm.wire.members if name != leader.config.name]
        few = storm.rng.sample(rest, storm.rng.randrange((len(rest) + 1) // 2))
        storm.ledger.seen["changes amid a partition"] += 1
        if storm.rng.random() < 0.7:
            storm.wire.part(partitions.divide(list(storm.wire.members), [leader.config.name, *few]))
            storm.agenda.after(0.3 + storm.rng.random(), storm.wire.heal)
        for number in range(6):
            storm.agenda.after(number * GAP_S, storm.roster.change)


# Answers that arrive when their leader has been another's follower meanwhile


def delay_answers(storm: Storm) -> None:
    """Leave a leader with one follower whose answers wait, then let it follow and lead again."""
    for leader in find_leaders(storm)[:1]:
        near = [leader.config.name, storm.rng.choice(leader.raft.peers or (leader.config.name,))]
        far = [name for name in storm.wire.members if name not in near]
        now_s = storm.agenda.now_s
        storm.ledger.seen["answers delayed"] += 1
        storm.wire.stall(near[1], near[0], now_s + 1.8)
        for a, b in sorted(partitions.divide([*near, *far], near)):
            storm.wire.cut(a, b)
            is_followers = near[1] in (a, b)
            storm.agenda.after(2.0 if is_followers else 0.6, storm.wire.connect, a, b)
        storm.agenda.after(0.7, _hand_back, storm, near, now_s + 1.4)


def _hand_back(storm: Storm, near: list[str], until_s: float) -> None:
    leaders = find_leaders(storm)
    for leader in leaders:
        leader.raft.is_transferring = True
        storm.agenda.after(0.1, setattr, leader.raft, "is_transferring", False)
    if any(leader.raft.transfer_leadership(near[0]) for leader in leaders):
        storm.wire.stall(near[0], near[1], storm.agenda.now_s + 1.5)  # nothing new gets there
    elif storm.agenda.now_s < until_s:
        storm.agenda.after(STEP_S, _hand_back, storm, near, until_s)


# A power cut that takes all, and the newest writes with them


def cut_power(storm: Storm) -> None:
    """Take the power from all, or all but one, as soon as somebody writes."""
    _await_write(storm, storm.agenda.now_s + PATIENCE_S)


def _await_write(storm: Storm, until_s: float) -> None:
    if any(member.is_writing for member in storm.members):
        spared = storm.rng.choice((None, None, *storm.members))
        for member in storm.members:
            if member is not spared:
                member.crash(is_power_cut=True)
    elif storm.agenda.now_s < until_s:
        storm.agenda.after(STEP_S, _await_write, storm, until_s)
