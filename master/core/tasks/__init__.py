"""Task lifecycle, from the launch to the acknowledgement of the terminal status."""
