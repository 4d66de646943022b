"""The account with which a person was last seen, so that its erasure removes their name.

1.48.0 leaves the column as it is: null in a row that it adds, and the last known account in one that it updates. So
that account's erasure still removes the name, even if the person has moved on. Nothing tells the account of an existing
row.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0054"
down_revision = "0053"


def upgrade() -> None:
    if not online.has_column("names", "account"):
        op.add_column("names", sa.Column("account", sa.Text))
    online.create_index("names_by_account", "names", ["account"])


def downgrade() -> None:
    op.drop_index("names_by_account", "names")
    op.drop_column("names", "account")
