"""The plan of a run: its number of members and its theme of faults."""

from dataclasses import dataclass
from enum import StrEnum

LOAD_S = 6.0
CALM_EVERY = 42  # seeds: little goes wrong there
PATIENT_EVERY = 42  # seeds: followers forget how long they waited for leaders
DARK_EVERY = 9  # seeds: members lose their power, too
POWER_EVERY = 17  # seeds: that is their theme
RESTORE_EVERY = 7  # seeds: an operator restores single members
RESTORED_EVERY = 11  # seeds: the cluster began with a backup, and who loses a disk may, too


class Theme(StrEnum):
    """The kind of fault that a run has more of than of others."""

    MIXED = "mixed"
    LOSSES = "losses"  # three messages in ten late or lost all the time, and one-way silence
    CLOCKS = "clocks"  # that stand still and leap
    DISKS = "disks"  # that are full
    DAMAGE = "damage"  # bits that flip
    VOTES = "votes"  # elections all the time, and deaths around each vote
    MEMBERS = "members"  # who belongs changes all the time, also by leaders that are cut off
    ANSWERS = "answers"  # that arrive when their leader leads again
    MEMORY = "memory"  # disks are lost while leaders of the past go on
    RETURNS = "returns"  # of one follower after the other, while all else is well
    POWER = "power"  # that fails, mostly everywhere
    PATIENCE = "patience"  # of a leader that its followers do not share; all else is well


@dataclass(frozen=True, slots=True)
class Plan:
    """What a run is like."""

    seed: int
    members: int = 3
    load_s: float = LOAD_S
    is_harsh: bool = False  # slow network, crashes in the worst moments, fast restarts
    is_changing_members: bool = False
    is_losing_disks: bool = False
    is_losing_power: bool = False
    is_restoring: bool = False
    is_restored: bool = False
    theme: Theme = Theme.MIXED

    @classmethod
    def of(cls, seed: int, load_s: float = LOAD_S, theme: Theme | None = None) -> "Plan":
        """Return the plan of a seed: a few kinds of runs in turn, each under each theme."""
        theme = theme or _choose_theme(seed)
        kind = seed % 4
        is_of_members = theme is Theme.MEMBERS
        is_large = theme in (Theme.MEMBERS, Theme.ANSWERS)
        is_well = theme in (Theme.RETURNS, Theme.PATIENCE)
        is_even = is_well or theme in (Theme.VOTES, Theme.MEMORY, Theme.ANSWERS)
        is_small = theme in (Theme.MEMORY, Theme.PATIENCE) or (kind < 2 and not is_large)
        return cls(
            seed,
            members=3 if is_small else 5,
            load_s=load_s,
            is_harsh=kind in (1, 2) and not is_even,
            is_changing_members=not is_well and (kind == 3 or seed % 8 == 2 or is_of_members),
            is_losing_disks=seed % 3 == 0 and not is_well,
            is_losing_power=theme is Theme.POWER or (seed % DARK_EVERY == 7 and not is_well),
            is_restoring=seed % RESTORE_EVERY == 3 and not is_well,
            is_restored=seed % RESTORED_EVERY == 5 and not is_well,
            theme=theme,
        )

    @property
    def faults_per_s(self) -> float:
        """How often something goes wrong, on average."""
        is_busy = self.is_harsh or self.theme in (Theme.VOTES, Theme.MEMBERS, Theme.MEMORY)
        return 4 if is_busy else 1.2

    @property
    def election_backoff_max(self) -> int:
        """How many election timeouts members may come to wait."""
        return 8 if self.theme is Theme.PATIENCE else 1

    @property
    def founders(self) -> int:
        """How many of the members found the cluster."""
        is_growing = self.is_changing_members and (self.theme is not Theme.MEMBERS or self.seed % 2)
        return 3 if is_growing else self.members

    @property
    def election_timeout_s(self) -> float:
        """How long a silence makes members elect."""
        if self.theme is Theme.VOTES:
            return 0.15
        return 0.25 if self.is_harsh else 0.5


def _choose_theme(seed: int) -> Theme:
    """Return that of a seed; those that once found something keep theirs."""
    if seed % CALM_EVERY == 20:
        return Theme.RETURNS
    if seed % PATIENT_EVERY == 6:
        return Theme.PATIENCE
    if seed % POWER_EVERY == 13:
        return Theme.POWER
    rare = (Theme.RETURNS, Theme.POWER, Theme.PATIENCE)
    themes = [each for each in Theme if each not in rare]
    return themes[seed // 8 % len(themes)]
