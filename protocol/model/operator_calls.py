"""Classify operator requests as changes to the cluster or read-only queries."""

from typing import TypeAlias

from protocol.messages.operator import (
    ActivateAgent,
    AddUser,
    ChangeVolume,
    CreateJoinToken,
    DeactivateAgent,
    DeclareGone,
    DrainAgent,
    EndWindow,
    EnforceRules,
    Explain,
    GrantAccess,
    JoinAgent,
    KillTaskByOperator,
    LiftGuard,
    ListAgents,
    ListAudit,
    ListBookings,
    ListFrameworks,
    ListJoinTokens,
    ListOffers,
    ListOperations,
    ListPolicies,
    ListQuotas,
    ListReservations,
    ListRoles,
    ListRules,
    ListSecrets,
    ListTasks,
    ListUsers,
    ListVolumes,
    ListWindows,
    RemoveBooking,
    RemoveFramework,
    RemoveJoinToken,
    RemoveSecret,
    RemoveUser,
    ReserveByOperator,
    ResizeTaskByOperator,
    RevokeAccess,
    RotateSecretsKey,
    RotateUser,
    ScheduleWindow,
    SetBooking,
    SetGroups,
    SetPolicy,
    SetQuota,
    SetSecret,
    SetWeight,
    ShowGuard,
    ShowNeed,
    UnreserveByOperator,
    UpgradeLog,
)

DrainStateChange: TypeAlias = DeactivateAgent | ActivateAgent | DrainAgent | DeclareGone
AccessChange: TypeAlias = (
    AddUser
    | RotateUser
    | RemoveUser
    | SetGroups
    | GrantAccess
    | RevokeAccess
    | EnforceRules
    | CreateJoinToken
    | RemoveJoinToken
    | JoinAgent
    | UpgradeLog
)
SecretChange: TypeAlias = SetSecret | RemoveSecret | RotateSecretsKey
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
    | AccessChange
    | SecretChange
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
AccessList: TypeAlias = ListUsers | ListRules | ListJoinTokens | ListAudit | ListSecrets
ReadRequest: TypeAlias = List | Explain | ShowGuard | ShowNeed
