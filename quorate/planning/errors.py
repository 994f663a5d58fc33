"""The errors of the what-if questions. Their messages name the cause and the remedy."""


class PlanningError(Exception):
    """A question cannot be answered."""


class InvalidQuestion(PlanningError):
    """A question is malformed, regardless of the cluster."""
