"""The overview's figures, while another program holds SQLite's write lock."""

import sqlite3
from contextlib import closing
from datetime import timedelta

from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs import reports
from tests.support.rows.reports import a_report
from tests.support.servers.databases import sqlite_database


async def test_a_lock_explains_missing_reports_until_the_workers_have_had_time_to_report(tmp_path, monkeypatch):
    monkeypatch.setattr("common.adapters.sql.connections.sqlite_lock.WAIT_SECONDS", 0)
    database = Database(sqlite_database(tmp_path), 1, 30)
    store = reports.ReportStore(database)
    try:
        with closing(sqlite3.connect(tmp_path / "images.db", isolation_level=None)) as other:
            assert not (await store.figures()).is_locked
            other.execute("BEGIN IMMEDIATE")
            assert (await store.figures()).is_locked
            other.rollback()
            assert (await store.figures()).is_locked

            with monkeypatch.context() as later:
                later.setattr(reports, "GONE_AFTER", timedelta(0))
                assert not (await store.figures()).is_locked

            await store.save_report(a_report())
            other.execute("BEGIN IMMEDIATE")
            assert not (await store.figures()).is_locked
    finally:
        await database.close()
