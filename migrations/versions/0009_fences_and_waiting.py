"""One name for each idea: the fence that only grows, the attempts that readers see, and since when an image waits.

Programs of the revision before can't use these tables. While they still run, their calls fail and change nothing: each
of their writes names a column that is gone. The programs of this revision finish what those have begun.
"""

import sqlalchemy as sa
from alembic import op

revision = "0009"
down_revision = "0008"


def upgrade() -> None:
    op.drop_index("images_awaited", "images")
    op.drop_index("images_due", "images")
    with op.batch_alter_table("images") as images:
        for name in ("images_counts", "images_unsettled_is_due", "images_deleted_is_due"):
            images.drop_constraint(name, type_="check")
        images.alter_column("attempts", new_column_name="fence")
        images.alter_column("dispatch_after", new_column_name="due_at")
        images.alter_column("sent_at", new_column_name="queued_at")
    # The column `forgiven` held the attempts that didn't count. It now holds those that do.
    op.execute("UPDATE images SET forgiven = fence - forgiven WHERE fence <> 0")
    # Only images that wait in a queue have this time.
    op.execute("UPDATE images SET queued_at = NULL WHERE status <> 'queued' OR sent_attempts <> fence")
    with op.batch_alter_table("images") as images:
        images.alter_column("forgiven", new_column_name="attempts", server_default=None)
        for name in ("last_due", "sent_attempts", "sent_to"):
            images.drop_column(name)
        images.create_check_constraint(
            "images_counts", "fence >= 0 AND attempts >= 0 AND outages >= 0 AND deaths >= 0 AND version >= 1"
        )
        images.create_check_constraint(
            "images_unfinished_is_due", "due_at IS NOT NULL OR status IN ('completed', 'failed')"
        )
        images.create_check_constraint("images_deleted_is_due", "due_at IS NOT NULL OR NOT deleted")
    unfinished = sa.text("due_at IS NOT NULL")
    op.create_index("images_due", "images", ["due_at", "id"], postgresql_where=unfinished, sqlite_where=unfinished)
    is_queued = sa.column("status") == sa.literal_column("'queued'")
    waiting = is_queued & sa.column("queued_at").is_not(None) & ~sa.column("deleted", sa.Boolean())
    op.create_index(
        "images_waiting", "images", ["priority", "owner", "id"], postgresql_where=waiting, sqlite_where=waiting
    )
    _replace_table("turns", "chores", name="name", due_at="due_at")


def downgrade() -> None:
    _replace_table("chores", "turns", name="chore", due_at="next_at")
    op.drop_index("images_waiting", "images")
    op.drop_index("images_due", "images")
    with op.batch_alter_table("images") as images:
        for name in ("images_counts", "images_unfinished_is_due", "images_deleted_is_due"):
            images.drop_constraint(name, type_="check")
        images.alter_column("attempts", new_column_name="forgiven", server_default=sa.text("0"))
        images.alter_column("fence", new_column_name="attempts")
        images.alter_column("due_at", new_column_name="dispatch_after")
        images.alter_column("queued_at", new_column_name="sent_at")
        images.add_column(sa.Column("last_due", sa.DateTime(timezone=True)))
        images.add_column(sa.Column("sent_attempts", sa.Integer()))
        images.add_column(sa.Column("sent_to", sa.Text()))
    op.execute("UPDATE images SET forgiven = attempts - forgiven WHERE attempts <> 0")
    op.execute("UPDATE images SET sent_attempts = attempts, sent_to = priority WHERE sent_at IS NOT NULL")
    with op.batch_alter_table("images") as images:
        images.create_check_constraint("images_counts", "attempts >= 0 AND outages >= 0 AND version >= 1")
        images.create_check_constraint(
            "images_unsettled_is_due", "dispatch_after IS NOT NULL OR status IN ('completed', 'failed')"
        )
        images.create_check_constraint("images_deleted_is_due", "dispatch_after IS NOT NULL OR NOT deleted")
    unsettled = sa.text("dispatch_after IS NOT NULL")
    op.create_index(
        "images_due", "images", ["dispatch_after", "id"], postgresql_where=unsettled, sqlite_where=unsettled
    )
    is_queued = sa.column("status") == sa.literal_column("'queued'")
    awaited = is_queued & (sa.column("sent_attempts") == sa.column("attempts")) & ~sa.column("deleted", sa.Boolean())
    op.create_index(
        "images_awaited", "images", ["sent_to", "owner", "id"], postgresql_where=awaited, sqlite_where=awaited
    )


def _replace_table(old: str, new: str, *, name: str, due_at: str) -> None:
    """The times in it aren't worth keeping: each chore is only done once more."""
    op.drop_table(old)
    op.create_table(
        new,
        sa.Column(name, sa.Text(), nullable=False),
        sa.Column(due_at, sa.DateTime(timezone=True), nullable=False),
        sa.PrimaryKeyConstraint(name, name=f"{new}_pkey"),
    )
