"""The parameters that routes share: ids, limits, cursors and processings."""

from collections import Counter
from typing import Annotated, Any, get_origin
from uuid import UUID

from fastapi import Path, Query, Request
from pydantic import BeforeValidator, StringConstraints

from common.config.settings import Settings
from common.domain.delivery.link import asks_for_auto, canonical_link_steps
from common.domain.processings import processing
from common.domain.processings.presets import resolve
from common.domain.processings.processing import Processing
from common.errors import InvalidParameter
from gateway.http.filenames import readable
from gateway.http.list_names import list_name
from gateway.images.get_image import image_id_of

ImageId = Annotated[UUID, Path(alias="id"), BeforeValidator(image_id_of)]
Limit = Annotated[int, Query(ge=1, le=100, description="items per page")]
# Without control characters, which no subject and no file name has, and PostgreSQL refuses NUL.
PRINTABLE = StringConstraints(min_length=1, max_length=255, pattern=r"^[^\x00-\x1f\x7f]+$")
Cursor = Annotated[str | None, Query(max_length=600, description="`next_cursor` of the previous page")]
EXAMPLES = ["resize:800|format:webp", "resize:400x300:fill", "grayscale|blur:2"]
# For the API's description. common.domain.processings.processing has the exact rules.
DESCRIBED_IN_QUERY: dict[str, Any] = {"maxLength": processing.MAX_WITH_TEXTS}  # Bruno would send an example
DESCRIBED: dict[str, Any] = {**DESCRIBED_IN_QUERY, "examples": EXAMPLES}


def only_known_parameters(request: Request) -> None:
    """Allows only the operation's parameters, each once unless it is a list.

    Raises InvalidParameter.

    A misspelt one would otherwise be ignored.
    """
    if not request.scope["query_string"]:
        return
    known = {field.alias: field.field_info.annotation for field in request.scope["route"].dependant.query_params}
    for name, count in Counter(name for name, _ in request.query_params.multi_items()).items():
        if get_origin(known.get(list_name(name))) is list:
            continue
        if name not in known:
            there_are = f"there are {', '.join(sorted(known))}" if known else "this address takes none"
            raise InvalidParameter(readable(name), f"there is no such parameter; {there_are}")
        if count > 1:
            raise InvalidParameter(name, "may be given once")


def bracketed_items(request: Request, name: str) -> list[str]:
    """Returns the query's values of `name[]`, `name[0]` and so on.

    A route with a list must add them, because FastAPI doesn't.
    """
    return [value for sent, value in request.query_params.multi_items() if sent != name and list_name(sent) == name]


def resolved(text: str | None, settings: Settings) -> Processing:
    """Returns the processing of a named rendition, or the preset for `@name`. It may have `page:all`.

    Raises InvalidProcessing.
    """
    return resolve(text, settings.named_processings, presets_only=settings.presets_only, takes_all_pages=True)


def linked(text: str | None, settings: Settings) -> str:
    """Returns the canonical text of a link's processing, which may have `format:auto`.

    Raises InvalidProcessing.
    """
    if text and len(text) <= processing.MAX_WITH_TEXTS and asks_for_auto(text) and not settings.presets_only:
        return canonical_link_steps(text)
    return resolve(text, settings.named_processings, presets_only=settings.presets_only).canonical
