"""Shared utilities: settings, flags, logging, record types and terminal output."""
