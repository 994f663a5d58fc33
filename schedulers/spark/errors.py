"""The error that ends a Spark application."""

from protocol.errors import QuorateError


class SparkError(QuorateError):
    """An application cannot start or continue. The message names the cause and the remedy."""
