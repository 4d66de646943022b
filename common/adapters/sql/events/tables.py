"""The columns of the tables for events.

The revisions in migrations/ create the tables, with their constraints and indexes.
"""

from datetime import datetime
from uuid import UUID

from sqlalchemy import BigInteger, Column, Integer, Table, Text
from sqlmodel import Field, SQLModel

from common.adapters.sql.columns import UtcDateTime
from common.domain.events.event import EventType

# Programs of a later version may write others, which this one leaves out.
KNOWN_EVENTS = tuple(EventType)


class EventRow(SQLModel, table=True):
    """Something that became final or was deleted.

    Triggers on `images` write these rows: see migrations/versions/0011_events.py.

    Events are in the order of `position` and `id`. On PostgreSQL, `position` is the number of the transaction that
    wrote the event.
    `row_id`: the row of the rendition that became final, or the hidden file whose takedown has ended the image.
    `key_digests`: separated by spaces. Only `image.invalidated` has them, which `write_invalidation` in log.py writes.
    """

    __tablename__ = "events"

    # SQLite counts only in a column of this type.
    position: int = Field(sa_column=Column(BigInteger().with_variant(Integer, "sqlite"), nullable=False))
    id: UUID = Field(primary_key=True)
    type: str = Field(sa_type=Text)
    image_id: UUID
    row_id: UUID
    owner: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    key_digests: str | None = Field(sa_type=Text)


class WebhookRow(SQLModel, table=True):
    """A stored webhook.

    `types`: a JSON array.
    `failing_since`: when the first attempt failed after the last success, if any.
    """

    __tablename__ = "webhooks"

    id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    url: str = Field(sa_type=Text)
    types: str = Field(sa_type=Text)
    secret: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    enabled: bool
    disabled_reason: str | None = Field(sa_type=Text)
    failing_since: datetime | None = Field(sa_type=UtcDateTime)
    created_by: str | None = Field(sa_type=Text)
    key_name: str | None = Field(sa_type=Text)
    key_hash: str | None = Field(sa_type=Text)


class DeliveryRow(SQLModel, table=True):
    """An event on its way to a webhook.

    A trigger on `events` writes these rows: see migrations/versions/0012_webhooks.py.

    `created_at`: when the event happened. `due_at`: null once it was delivered or has failed.
    """

    __tablename__ = "deliveries"

    webhook_id: UUID = Field(primary_key=True)
    event_id: UUID = Field(primary_key=True)
    type: str = Field(sa_type=Text)
    image_id: UUID
    row_id: UUID
    owner: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    status: str = Field("pending", sa_type=Text)
    attempts: int = 0
    last_attempt_at: datetime | None = Field(sa_type=UtcDateTime)
    last_status: int | None
    last_error: str | None = Field(sa_type=Text)
    due_at: datetime | None = Field(sa_type=UtcDateTime)
    key_digests: str | None = Field(sa_type=Text)


EVENTS: Table = SQLModel.metadata.tables["events"]
WEBHOOKS: Table = SQLModel.metadata.tables["webhooks"]
DELIVERIES: Table = SQLModel.metadata.tables["deliveries"]
