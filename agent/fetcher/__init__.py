"""The fetcher, which downloads a task's URIs into its sandbox."""
