"""One adapter for each system that the control plane can run."""
