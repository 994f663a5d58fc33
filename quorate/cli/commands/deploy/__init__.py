"""The commands that prepare and check a deployment: `init`, `config check` and `doctor`."""
