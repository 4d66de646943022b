"""Builds what clients get: resources, downloads, waits, event streams and linked pictures."""
