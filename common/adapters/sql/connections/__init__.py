"""Connections to PostgreSQL and SQLite, and the ways to execute a statement.

Begin with database.py.
"""
