"""Inserts new images within their owners' limits."""
