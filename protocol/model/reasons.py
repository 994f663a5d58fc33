"""Reason codes of the master's refusals."""

from enum import IntEnum


class Reason(IntEnum):
    """A reason code, sent by name. The refusal's text gives the object, the value and the limit."""

    BAD_ID = 1  # An id is empty, too long or has a forbidden character.
    BAD_NAME = 2  # A name, label or constraint is not valid.
    BAD_ROLE = 3  # A role name is not valid.
    BAD_RESOURCES = 4  # A resource or an amount is not valid.
    BAD_COMMAND = 5  # A task's command is not valid.
    BAD_DESCRIPTION = 6  # Another part of a task's description is not valid.
    BAD_DURATION = 7  # A duration or a time is out of range.
    BAD_WEIGHT = 8  # A weight is out of range.
    TOO_MANY = 9  # A count or a size exceeds its limit.
    UNKNOWN_FRAMEWORK = 10  # No framework has this id.
    FRAMEWORK_REMOVED = 11  # The framework was removed and cannot subscribe again.
    OTHER_PRINCIPAL = 12  # The object belongs to another principal.
    NOT_ITS_ROLE = 13  # The framework is not in this role.
    UNKNOWN_OFFER = 14  # The offer was already accepted, declined or rescinded.
    FOREIGN_OFFER = 15  # The offer was made to another framework.
    REPEATED_OFFER = 16  # The call lists an offer twice.
    MIXED_OFFERS = 17  # The offers cannot be combined, such as those of two agents.
    NO_OFFERS = 18  # The call lists no offer.
    OVER_CLAIMED = 19  # The operations need more than the offers hold.
    DUPLICATE_TASK = 20  # The framework already has a task with this id.
    UNKNOWN_TASK = 21  # The framework has no task with this id.
    TASK_ENDED = 22  # The task has already ended.
    AGENT_NOT_LINKED = 23  # The agent is not connected to the leader.
    RESOURCES_IN_USE = 24  # The change would take away resources that are in use.
    REPLACED = 25  # Sent to the older of two schedulers with the same framework id.
    TORN_DOWN = 26  # Sent to a scheduler whose framework an operator removed.
    QUOTA_BROKEN = 27  # The quota contradicts itself, or a parent's or child's quota.
    QUOTA_OVERCOMMITS = 28  # The guarantees would exceed the cluster's capacity.
    QUOTA_EXCEEDED = 29  # A role would exceed its quota.
    UNKNOWN_AGENT = 30  # No agent has this id.
    AGENT_GONE = 31  # Also sent to an agent that reconnects, which then kills its tasks.
    AGENT_CONNECTED = 32  # The call is only for an agent that is disconnected.
    AGENT_DRAINING = 33  # The agent is being drained.
    AGENT_UNREACHABLE = 34  # The agent is unreachable.
    UNKNOWN_RESERVATION = 35  # The agent has no reservation with this name.
    STATIC_RESERVATION = 36  # Only the agent's configuration can change it.
    OTHER_RESERVATION = 37  # A reservation with this name but different properties exists.
    RESERVATION_ENDING = 38  # The reservation is being released.
    UNKNOWN_VOLUME = 39  # No volume with this id is available.
    DUPLICATE_VOLUME = 40  # The agent already has a volume with this id.
    VOLUME_IN_USE = 41  # A task has mounted the volume.
    VOLUME_BUSY = 42  # The agent has not confirmed the previous change.
    DUPLICATE_OPERATION = 43  # The framework already has an operation with this id.
    OFFER_TAKEN = 44  # Another framework accepted the shared offer first.
    BAD_POLICY = 45  # An offer policy is not valid.
    WINDOW_EXISTS = 46  # A maintenance window with this name exists.
    UNKNOWN_WINDOW = 47  # No maintenance window has this name.
    AGENT_IN_WINDOW = 48  # The agent is already in a maintenance window.
    NOT_RUNNING = 49  # Only a running task can be resized.
    UPGRADE_UNFINISHED = 50  # Some masters are too old to read the resulting events.
    RESIZE_UNDERWAY = 51  # An earlier resize of the task has not finished.
    AGENT_TOO_OLD = 52  # The agent's version does not support the request.
    NOT_OPEN = 54  # The role uses offers and does not allow transactions.
    AGENT_CHANGED = 55  # The agent changed after the transaction was planned.
    MAY_STILL_RUN = 53  # The task to be replaced may still be running.
    UNKNOWN_BOOKING = 56  # No booking has this id.
    BAD_BOOKING = 57  # A booking is not valid.
    IS_REVOCABLE = 58  # Revocable resources cannot be reserved or resized.
    BAD_GROUP = 59  # A task group is incomplete or inconsistent.
    NOT_PERMITTED = 60  # The agent's configuration or release, or the lack of TLS, forbids it.
    UNKNOWN_EXECUTOR = 61  # The task's executor is not running on the agent.
    AGENTS_NEEDED = 63  # No active agent would remain, or a guarantee would break.
    VOLUMES_LOST = 65  # The agent's volumes would be lost with it.
    FENCED = 64  # A scheduler with a higher epoch has subscribed.
    AGENT_KEPT = 62  # The agent has scarce resources or is in another region.
    AGENT_ID_IN_USE = 66  # Another host or process runs an agent with this id.
    PERMISSION_DENIED = 67  # No access rule allows the action.
    UNKNOWN_USER = 68  # No principal has this name.
    USER_EXISTS = 69  # A principal with this name exists.
    BAD_VERIFIER = 70  # A secret's verifier is not valid.
    BAD_RULE = 71  # An access rule or a permission is not valid.
    UNKNOWN_RULE = 72  # The subject has no such rule.
    UNKNOWN_TOKEN = 73  # The join token is unknown, expired or used up.
    LAST_ADMIN = 74  # No principal could change the rules afterwards.
    TASKS_DIFFER = 75  # The agent sent a digest and must register with all its tasks.
    UNKNOWN_SECRET = 76  # The role has no secret with this name.
    NO_SECRETS_KEY = 77  # The leading master lacks the key that encrypts the secrets.
    BAD_CONTENT = 78  # An upload's digest, size or chunk is not valid.
