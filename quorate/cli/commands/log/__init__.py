"""Commands that inspect, replay, back up and restore the replicated log."""
