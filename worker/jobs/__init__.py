"""Claiming, processing and dispatching jobs."""
