"""The operator event stream of the SDK: changes to tasks, frameworks and agents."""
