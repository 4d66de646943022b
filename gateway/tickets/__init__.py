"""Tickets and direct uploads: files that arrive without a token."""
