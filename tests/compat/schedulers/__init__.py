"""Runs the shipped schedulers of the installed release in a simulated cluster."""
