"""The error that names the faulty field of a definition."""


class FieldError(ValueError):
    """A field is not valid. `field` is its path, such as `task.processes[0].name`."""

    def __init__(self, field: str, problem: str) -> None:
        super().__init__(f"{field}: {problem}")
        self.field, self.problem = field, problem
