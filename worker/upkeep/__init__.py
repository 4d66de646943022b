"""Periodic work: deletions, expiry, the sweep and the metrics of the backlog."""
