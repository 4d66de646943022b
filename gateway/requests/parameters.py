"""Reads the id in a path. Refuses unknown query parameters, because a misspelt one would otherwise be ignored."""

from collections import Counter
from typing import Annotated, get_origin
from uuid import UUID

from fastapi import Path, Query, Request
from pydantic import BeforeValidator, StringConstraints

from common.errors import InvalidParameter
from gateway.http.filenames import readable
from gateway.images.get_image import image_id_of


def only_known_parameters(request: Request) -> None:
    """Allows only the operation's parameters, each once unless it is a list. Raises InvalidParameter."""
    if not request.scope["query_string"]:
        return
    known = {field.alias: field.field_info.annotation for field in request.scope["route"].dependant.query_params}
    for name, count in Counter(name for name, _ in request.query_params.multi_items()).items():
        if name not in known:
            there_are = f"there are {', '.join(sorted(known))}" if known else "this address takes none"
            raise InvalidParameter(readable(name), f"there is no such parameter; {there_are}")
        if count > 1 and get_origin(known[name]) is not list:
            raise InvalidParameter(name, "may be given once")


ImageId = Annotated[UUID, Path(alias="id"), BeforeValidator(image_id_of)]


Limit = Annotated[int, Query(ge=1, le=100, description="items per page")]
# Without control characters, which no subject and no file name has, and PostgreSQL refuses NUL.
PRINTABLE = StringConstraints(min_length=1, max_length=255, pattern=r"^[^\x00-\x1f\x7f]+$")
Cursor = Annotated[str | None, Query(max_length=600, description="`next_cursor` of the previous page")]
