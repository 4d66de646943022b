"""What alembic runs for each command, on its caller's connection.

Without a connection, it prints the SQL for PostgreSQL.
"""

from collections.abc import Collection, Mapping
from typing import Any

from alembic import context
from alembic.operations import Operations
from alembic.runtime.migration import MigrationContext, MigrationInfo
from sqlalchemy import Connection

from common.adapters.sql.images.listing.search_index import select_index
from common.adapters.sql.schema.metadata import METADATA
from common.observability.telemetry import log
from migrations import online


def end_revision(
    ctx: MigrationContext, step: MigrationInfo, heads: Collection[Any], run_args: Mapping[str, Any]
) -> None:
    """Releases a revision's locks before the next one takes others.

    Holding both could deadlock with a request.
    """
    online.commit()
    if online.is_postgres() and not context.is_offline_mode():
        log.info("revision applied" if step.is_upgrade else "revision undone", revision=step.up_revision_id)
    online.begin()


connection: Connection | None = context.config.attributes.get("connection")
context.configure(
    connection=connection,
    dialect_name="postgresql",
    target_metadata=METADATA,
    # SQLite can change a table only by making it anew, which is what a batch does.
    render_as_batch=connection is not None and connection.dialect.name == "sqlite",
    transactional_ddl=False,  # migrations/online.py begins and ends the transactions
    on_version_apply=end_revision,
)
# Another attempt goes on after the last revision that was committed.
online.in_transaction(context.run_migrations)
if context.config.attributes.get("repairs") and not context.get_bind().scalar(
    select_index(is_postgres=online.is_postgres())
):
    with Operations.context(context.get_context()):
        online.in_transaction(context.script.get_revision("0044").module.build_missing_index)
