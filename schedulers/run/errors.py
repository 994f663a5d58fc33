"""Exceptions that end a run in this process."""


class JobError(Exception):
    """The options do not describe a valid job. The message names the offending option."""


class TakenOver(Exception):
    """Another replica has become the leader of this job."""


class JournalRefused(Exception):
    """The log refused to record a durable job's progress. The message gives the reason."""
