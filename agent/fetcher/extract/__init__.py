"""Safe extraction of untrusted archives in an unprivileged worker process."""
