"""The tables of version 0.1.0."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = None


def upgrade() -> None:
    op.create_table(
        "images",
        sa.Column("id", sa.Uuid(), nullable=False),
        sa.Column("owner", sa.Text(), nullable=False),
        sa.Column("status", sa.Text(), nullable=False),
        sa.Column("filename", sa.Text(), nullable=False),
        sa.Column("content_type", sa.Text(), nullable=False),
        sa.Column("size_bytes", sa.BigInteger(), nullable=False),
        sa.Column("sha256", sa.Text(), nullable=False),
        sa.Column("width", sa.Integer(), nullable=False),
        sa.Column("height", sa.Integer(), nullable=False),
        sa.Column("processing", sa.Text(), nullable=False),
        sa.Column("priority", sa.Text(), nullable=False),
        sa.Column("attempts", sa.Integer(), nullable=False),
        sa.Column("outages", sa.Integer(), nullable=False),
        sa.Column("version", sa.Integer(), nullable=False),
        sa.Column("failure_code", sa.Text()),
        sa.Column("failure_detail", sa.Text()),
        sa.Column("result_key", sa.Text()),
        sa.Column("result_content_type", sa.Text()),
        sa.Column("result_size_bytes", sa.BigInteger()),
        sa.Column("result_sha256", sa.Text()),
        sa.Column("result_width", sa.Integer()),
        sa.Column("result_height", sa.Integer()),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("updated_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("completed_at", sa.DateTime(timezone=True)),
        sa.Column("dispatch_after", sa.DateTime(timezone=True)),
        sa.Column("last_due", sa.DateTime(timezone=True)),
        sa.Column("request_id", sa.Text(), nullable=False),
        sa.Column("deleted", sa.Boolean(), nullable=False, server_default=sa.false()),
        sa.Column("forgiven", sa.Integer(), nullable=False, server_default=sa.text("0")),
        sa.Column("first_error", sa.Text()),
        sa.Column("first_error_at", sa.DateTime(timezone=True)),
        sa.Column("last_error", sa.Text()),
        sa.Column("last_error_at", sa.DateTime(timezone=True)),
        sa.Column("sent_attempts", sa.Integer()),
        sa.Column("sent_to", sa.Text()),
        sa.Column("sent_at", sa.DateTime(timezone=True)),
        sa.Column("traceparent", sa.Text()),
        sa.PrimaryKeyConstraint("id", name="images_pkey"),
        sa.CheckConstraint(
            "status IN ('uploaded', 'queued', 'processing', 'completed', 'failed')", name="images_status"
        ),
        sa.CheckConstraint("priority IN ('high', 'normal', 'low')", name="images_priority"),
        sa.CheckConstraint("size_bytes > 0 AND width > 0 AND height > 0", name="images_size"),
        sa.CheckConstraint("attempts >= 0 AND outages >= 0 AND version >= 1", name="images_counts"),
        sa.CheckConstraint("(status = 'failed') = (failure_code IS NOT NULL)", name="images_failure"),
        sa.CheckConstraint("(status = 'completed') = (result_key IS NOT NULL)", name="images_result"),
        sa.CheckConstraint(
            "dispatch_after IS NOT NULL OR status IN ('completed', 'failed')", name="images_unsettled_is_due"
        ),
        sa.CheckConstraint("dispatch_after IS NOT NULL OR NOT deleted", name="images_deleted_is_due"),
    )
    unsettled = sa.text("dispatch_after IS NOT NULL")
    op.create_index(
        "images_due", "images", ["dispatch_after", "id"], postgresql_where=unsettled, sqlite_where=unsettled
    )
    op.create_index("images_owner", "images", ["owner", "id"])
    # Measured on 100,000 rows: a page of a rare status takes 0.02 ms in place of 15, and the writes of an image's life
    # 14 % more WAL. All of (owner, status, id) would cost 33 %, and an admin's page would still read everything.
    rare = sa.text("status <> 'completed'")
    op.create_index("images_status", "images", ["status", "id"], postgresql_where=rare, sqlite_where=rare)
    op.create_table(
        "idempotency_keys",
        sa.Column("owner", sa.Text(), nullable=False),
        sa.Column("key", sa.Text(), nullable=False),
        sa.Column("fingerprint", sa.Text(), nullable=False),
        sa.Column("image_id", sa.Uuid(), nullable=False),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.PrimaryKeyConstraint("owner", "key", name="idempotency_keys_pkey"),
    )
    op.create_index("idempotency_keys_image", "idempotency_keys", ["image_id"])
    op.create_index("idempotency_keys_age", "idempotency_keys", ["created_at"])
    op.create_table(
        "turns",
        sa.Column("chore", sa.Text(), nullable=False),
        sa.Column("next_at", sa.DateTime(timezone=True), nullable=False),
        sa.PrimaryKeyConstraint("chore", name="turns_pkey"),
    )


def downgrade() -> None:
    for table in ("turns", "idempotency_keys", "images"):
        op.drop_table(table)
