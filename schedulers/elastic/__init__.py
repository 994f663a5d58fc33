"""A control plane that runs other cluster managers as tasks and sizes them to their work."""
