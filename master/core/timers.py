"""The kinds of timer that the leader sets."""

from enum import IntEnum


class TimerKind(IntEnum):
    """The kind of a timer. Of timers that are due at the same time, lower values fire first."""

    AGENT_TIMEOUT = 1
    AGENT_REMOVAL = 2
    FAILOVER_TIMEOUT = 3
    OFFER_TIMEOUT = 4
    FILTER_EXPIRY = 5
    LAUNCH_RETRY = 6
    KILL_RETRY = 7
    UPDATE_RETRY = 8
    ALLOCATION = 9
    RECONCILE_PAGE = 10
    LEASE_EXPIRY = 11
    FRAMEWORK_IDLE = 12
    AGENT_DRAIN = 13
    RESERVATION_EXPIRY = 14
    BACKOFF_EXPIRY = 15
    EARLY_RESCIND = 16
    FAILURE_GUARD = 17
    VOLUME_RETRY = 18
    OPERATION_RETRY = 19
    INVERSE = 20
    WINDOW = 21
    RESIZE_RETRY = 22
    VIEWS_DUE = 23
    PREEMPTION = 24
    BOOKING_PHASE = 25
    BOOKINGS_DUE = 26
    FRAMEWORK_KILLS = 27
    HOLD = 28
    LAUNCH_BATCH = 29
    UPDATE_BATCH = 30
    UPLOAD_SWEEP = 31
