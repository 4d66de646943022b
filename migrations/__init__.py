"""The database's revisions, run by common/adapters/sql/schema/migrate.py.

`alembic revision -m "…"` begins a new one.
"""
