"""Changes: what operators ask of the cluster that leaves it different."""

from typing import TypeAlias

from protocol.messages.operator import (
    ActivateAgent,
    ChangeVolume,
    DeactivateAgent,
    DeclareGone,
    DrainAgent,
    EndWindow,
    KillTaskByOperator,
    LiftGuard,
    RemoveBooking,
    RemoveFramework,
    ReserveByOperator,
    ResizeTaskByOperator,
    ScheduleWindow,
    SetBooking,
    SetPolicy,
    SetQuota,
    SetWeight,
    UnreserveByOperator,
)

DutyChange: TypeAlias = DeactivateAgent | ActivateAgent | DrainAgent | DeclareGone
Change: TypeAlias = (
    KillTaskByOperator
    | ResizeTaskByOperator
    | RemoveFramework
    | SetWeight
    | SetQuota
    | SetPolicy
    | ReserveByOperator
    | UnreserveByOperator
    | ChangeVolume
    | SetBooking
    | RemoveBooking
    | LiftGuard
    | ScheduleWindow
    | EndWindow
    | DutyChange
)
