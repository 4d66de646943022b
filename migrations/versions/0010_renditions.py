"""Further renditions of an upload, each as a row of its own beside the upload's.

Only adds columns, so programs of the revision before go on working. An old worker doesn't find the file of a further
rendition, and fails it. So upgrade the workers first: only new gateways ask for renditions.
"""

import sqlalchemy as sa
from alembic import op

revision = "0010"
down_revision = "0009"

_SIZES = ["size_bytes", "result_size_bytes", "deleted"]


def upgrade() -> None:
    with op.batch_alter_table("images") as images:
        # 0: not known, of uploads before this revision.
        images.add_column(sa.Column("frames", sa.Integer(), nullable=False, server_default=sa.text("0")))
        images.add_column(sa.Column("upload_id", sa.Uuid()))
        images.add_column(sa.Column("has_more", sa.Boolean(), nullable=False, server_default=sa.false()))
        images.add_column(sa.Column("asked_by", sa.Text(), nullable=False, server_default="upload"))
        images.add_column(sa.Column("names", sa.Text()))
        images.add_column(sa.Column("result_color", sa.Text()))
        images.add_column(sa.Column("result_thumbhash", sa.Text()))
    is_further = sa.column("upload_id").is_not(None)
    # An upload has one rendition of each processing, whatever asked for it.
    op.create_index(
        "images_renditions",
        "images",
        ["upload_id", "processing"],
        unique=True,
        postgresql_where=is_further,
        sqlite_where=is_further,
    )
    has_more = sa.column("has_more", sa.Boolean())
    op.create_index("images_with_more", "images", ["owner", "id"], postgresql_where=has_more, sqlite_where=has_more)
    # An upload's size counts once, however many renditions it has.
    op.create_index("images_sizes", "images", ["owner", "id"], postgresql_include=[*_SIZES, "upload_id"])
    op.drop_index("images_by_owner", "images")


def downgrade() -> None:
    op.create_index("images_by_owner", "images", ["owner", "id"], postgresql_include=_SIZES)
    for index in ("images_sizes", "images_with_more", "images_renditions"):
        op.drop_index(index, "images")
    op.execute("DELETE FROM images WHERE upload_id IS NOT NULL")
    with op.batch_alter_table("images") as images:
        for name in ("frames", "upload_id", "has_more", "asked_by", "names", "result_color", "result_thumbhash"):
            images.drop_column(name)
