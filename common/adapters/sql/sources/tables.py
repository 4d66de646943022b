"""The columns of the tables for sources.

The revisions in migrations/ create the tables, with their constraints and indexes.
"""

from datetime import datetime
from uuid import UUID

from sqlalchemy import BigInteger, Table, Text
from sqlmodel import Field, SQLModel

from common.adapters.sql.columns import UtcDateTime


class LinkedCopyRow(SQLModel, table=True):
    """A source's copy for which the service has issued a link."""

    __tablename__ = "linked_copies"

    image_id: UUID = Field(primary_key=True)


class VariantRow(SQLModel, table=True):
    """A stored variant, for its source's `max_bytes`.

    The object may be there without this row, and the other way round.
    """

    __tablename__ = "variants"

    image_id: UUID = Field(primary_key=True)
    name: str = Field(sa_type=Text, primary_key=True)
    source: str = Field(sa_type=Text)
    size_bytes: int = Field(sa_type=BigInteger)
    use_score: int
    made_at: datetime = Field(sa_type=UtcDateTime)


class PurgeRow(SQLModel, table=True):
    """The last purge of a source's path.

    A row from 1970 only serves as a lock (see findings.py).
    """

    __tablename__ = "purges"

    key_digest: str = Field(primary_key=True, sa_type=Text)
    purged_at: datetime = Field(sa_type=UtcDateTime)


class FetchRow(SQLModel, table=True):
    """The last fetch of a source's path whose finding counted.

    `sha256` is empty if the file was gone.
    """

    __tablename__ = "fetches"

    key_digest: str = Field(primary_key=True, sa_type=Text)
    began_at: datetime = Field(sa_type=UtcDateTime)
    sha256: str = Field(sa_type=Text)


LINKED_COPIES: Table = SQLModel.metadata.tables["linked_copies"]
VARIANTS: Table = SQLModel.metadata.tables["variants"]
PURGES: Table = SQLModel.metadata.tables["purges"]
FETCHES: Table = SQLModel.metadata.tables["fetches"]
