"""Uploads and imports by URL."""
