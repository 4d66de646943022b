"""The count of sources' variants.

Programs of earlier revisions don't notice the table.
"""

import sqlalchemy as sa
from alembic import op

revision = "0029"
down_revision = "0028"


def upgrade() -> None:
    op.create_table(
        "variants",
        sa.Column("image_id", sa.Uuid, primary_key=True),
        sa.Column("name", sa.Text, primary_key=True),
        sa.Column("source", sa.Text, nullable=False),
        sa.Column("size_bytes", sa.BigInteger, nullable=False),
        sa.Column("use_score", sa.Integer, nullable=False),
        sa.Column("made_at", sa.DateTime(timezone=True), nullable=False),
    )
    op.create_index("variants_by_use", "variants", ["source", "use_score", sa.text("size_bytes DESC")])


def downgrade() -> None:
    op.drop_table("variants")
