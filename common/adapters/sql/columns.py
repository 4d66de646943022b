"""The types that all tables share, and reading a single row."""

from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from sqlalchemy import DateTime, Dialect, Numeric, RowMapping, Text, TypeDecorator

Row = RowMapping | Mapping[str, Any]


def first_or_none(rows: Iterable[Row]) -> Row | None:
    return next(iter(rows), None)


def first_as[T](convert: Callable[[Row], T], rows: Iterable[Row]) -> T | None:
    """Returns the first row, converted, or None if there is no row."""
    row = first_or_none(rows)
    return None if row is None else convert(row)


class UtcDateTime(TypeDecorator[datetime]):
    """An aware time in UTC, to the microsecond.

    SQLite has no time zones, so its column holds UTC as text that sorts.
    """

    impl = DateTime(timezone=True)
    cache_ok = True

    def process_bind_param(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        return value.astimezone(UTC) if value is not None else None

    def process_result_value(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        return value.replace(tzinfo=UTC) if value is not None else None


class _DecimalText(TypeDecorator[Decimal]):
    impl = Text
    cache_ok = True

    def process_bind_param(self, value: Decimal | None, dialect: Dialect) -> str | None:
        return str(value) if value is not None else None

    def process_result_value(self, value: str | None, dialect: Dialect) -> Decimal | None:
        return Decimal(value) if value is not None else None


# A decimal that comes back with the digits that it was given. SQLite's numbers are binary, so its column holds text.
EXACT_DECIMAL = Numeric[Decimal]().with_variant(_DecimalText(), "sqlite")
