"""Reason codes of the master's refusals."""

from enum import IntEnum


class Reason(IntEnum):
    """A reason code, sent by name. The refusal's text gives the object, the value and the limit."""

    BAD_ID = 1
    BAD_NAME = 2
    BAD_ROLE = 3
    BAD_RESOURCES = 4
    BAD_COMMAND = 5
    BAD_DESCRIPTION = 6
    BAD_DURATION = 7
    BAD_WEIGHT = 8
    TOO_MANY = 9
    UNKNOWN_FRAMEWORK = 10
    FRAMEWORK_REMOVED = 11
    OTHER_PRINCIPAL = 12
    NOT_ITS_ROLE = 13
    UNKNOWN_OFFER = 14
    FOREIGN_OFFER = 15
    REPEATED_OFFER = 16
    MIXED_OFFERS = 17
    NO_OFFERS = 18
    OVER_CLAIMED = 19
    DUPLICATE_TASK = 20
    UNKNOWN_TASK = 21
    TASK_ENDED = 22
    AGENT_NOT_LINKED = 23
    RESOURCES_IN_USE = 24
    REPLACED = 25  # Sent to the older of two schedulers with the same framework id.
    TORN_DOWN = 26  # Sent to a scheduler whose framework an operator removed.
    QUOTA_BROKEN = 27  # The quota contradicts itself, or a parent's or child's quota.
    QUOTA_OVERCOMMITS = 28
    QUOTA_EXCEEDED = 29
    UNKNOWN_AGENT = 30
    AGENT_GONE = 31  # Also sent to an agent that reconnects, which then kills its tasks.
    AGENT_CONNECTED = 32
    AGENT_DRAINING = 33
    AGENT_UNREACHABLE = 34
    UNKNOWN_RESERVATION = 35
    STATIC_RESERVATION = 36  # Only the agent's configuration can change it.
    OTHER_RESERVATION = 37  # A reservation with this name but different properties exists.
    RESERVATION_ENDING = 38
    UNKNOWN_VOLUME = 39
    DUPLICATE_VOLUME = 40
    VOLUME_IN_USE = 41
    VOLUME_BUSY = 42  # The agent has not confirmed the previous change.
    DUPLICATE_OPERATION = 43
    OFFER_TAKEN = 44  # Another framework accepted the shared offer first.
    BAD_POLICY = 45
    WINDOW_EXISTS = 46
    UNKNOWN_WINDOW = 47
    AGENT_IN_WINDOW = 48
    NOT_RUNNING = 49
    UPGRADE_UNFINISHED = 50  # Some masters are too old to read the resulting events.
    RESIZE_UNDERWAY = 51
    AGENT_TOO_OLD = 52
    NOT_OPEN = 54  # The role uses offers and does not allow transactions.
    AGENT_CHANGED = 55  # The agent changed after the transaction was planned.
    MAY_STILL_RUN = 53  # The task to be replaced may still be running.
    UNKNOWN_BOOKING = 56
    BAD_BOOKING = 57
    IS_REVOCABLE = 58  # Revocable resources cannot be reserved or resized.
    BAD_GROUP = 59
    NOT_PERMITTED = 60  # The agent's configuration forbids it.
    UNKNOWN_EXECUTOR = 61
    AGENTS_NEEDED = 63  # No active agent would remain, or a guarantee would break.
    VOLUMES_LOST = 65  # The agent's volumes would be lost with it.
    FENCED = 64  # A scheduler with a higher epoch has subscribed.
    AGENT_KEPT = 62  # The agent has scarce resources or is in another region.
