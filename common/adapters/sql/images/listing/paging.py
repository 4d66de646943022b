"""Whose images a page has, in which order, and where it begins."""

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Integer, Select, bindparam, literal_column


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """The part of a page that shapes its statements, so that these can be made once."""

    has_before: bool
    oldest_first: bool

    def by(self, image_id: ColumnElement[Any]) -> ColumnElement[Any]:
        return image_id if self.oldest_first else image_id.desc()

    def applied(self, rows: Select[Any], image_id: ColumnElement[Any]) -> Select[Any]:
        """Sorts the rows, and begins past the parameter `before`."""
        if self.has_before:
            rows = rows.where(image_id > bindparam("before") if self.oldest_first else image_id < bindparam("before"))
        return rows.order_by(self.by(image_id))


@dataclass(frozen=True, slots=True, kw_only=True)
class Paging:
    """The arguments of `Catalog.page` and the fields of its `ListFilter`, under the same names."""

    owner: str | None
    before: UUID | None
    limit: int
    oldest_first: bool

    @property
    def order(self) -> Order:
        return Order(has_before=self.before is not None, oldest_first=self.oldest_first)

    @property
    def parameters(self) -> dict[str, Any]:
        return {"of_owner": self.owner, "before": self.before}


def written_out(number: int) -> ColumnElement[int]:
    """A number in a statement's text.

    With a parameter for a limit, PostgreSQL would plan the statement again for each page.
    """
    return literal_column(f"{number:d}", Integer)
