"""Render calls between processes.

A request and its reply go through Redis, or through a table while Redis doesn't carry them.
"""
