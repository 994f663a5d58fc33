"""The decisions about the number and the size of nodes. All functions are pure."""
