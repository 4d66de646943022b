"""The stores on PostgreSQL (asyncpg) or SQLite (aiosqlite): a class for each subject.

They share a `Database`, and `common.wiring.sql_stores` composes them.
"""
