"""Tests of capacity planning from usage history."""
