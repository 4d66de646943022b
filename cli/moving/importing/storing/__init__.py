"""Decides whether the service needs a file, and uploads it."""
