"""Renders files, with plugins and models made for tests."""
