"""Stateful sets: numbered members that keep their names, volumes and ports."""
