"""The stores on PostgreSQL (asyncpg) or SQLite (aiosqlite): a class for each port.

They share a `Database`, and `common.wiring.sql_stores` composes them.
"""
