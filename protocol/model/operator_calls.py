"""Classify operator requests as changes to the cluster or read-only queries."""

from typing import TypeAlias

from protocol.messages.operator import (
    ActivateAgent,
    ChangeVolume,
    DeactivateAgent,
    DeclareGone,
    DrainAgent,
    EndWindow,
    Explain,
    KillTaskByOperator,
    LiftGuard,
    ListAgents,
    ListBookings,
    ListFrameworks,
    ListOffers,
    ListOperations,
    ListPolicies,
    ListQuotas,
    ListReservations,
    ListRoles,
    ListTasks,
    ListVolumes,
    ListWindows,
    RemoveBooking,
    RemoveFramework,
    ReserveByOperator,
    ResizeTaskByOperator,
    ScheduleWindow,
    SetBooking,
    SetPolicy,
    SetQuota,
    SetWeight,
    ShowGuard,
    ShowNeed,
    UnreserveByOperator,
)

DrainStateChange: TypeAlias = DeactivateAgent | ActivateAgent | DrainAgent | DeclareGone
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
    | DrainStateChange
)


List: TypeAlias = (
    ListAgents
    | ListFrameworks
    | ListTasks
    | ListOffers
    | ListRoles
    | ListQuotas
    | ListPolicies
    | ListReservations
    | ListVolumes
    | ListWindows
    | ListBookings
    | ListOperations
)
ReadRequest: TypeAlias = List | Explain | ShowGuard | ShowNeed
