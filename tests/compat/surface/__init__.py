"""Describes the public surface of the installed Quorate, whichever release that is."""
