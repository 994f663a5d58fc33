"""The HTTP gateway of a master, which serves the web console."""
