"""Reads an upload's form: its file (`received_form`) and its options (`options_of`)."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from typing import Annotated

from fastapi import Header, Request
from pydantic import TypeAdapter, ValidationError
from starlette.requests import ClientDisconnect

from common.config.settings import Settings
from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Principal
from common.domain.images.image import DEFAULT_NAME, NO_PROCESSING, Priority
from common.domain.images.label_checks import (
    LONGEST_KEY,
    LONGEST_TAG,
    MAX_METADATA_BYTES,
    MAX_TAGS,
    checked_key,
    checked_tags,
    checked_window,
    parsed_metadata,
)
from common.domain.images.labels import Labels
from common.domain.images.page_names import is_page
from common.domain.images.upload_options import UploadOptions, check_name, checked_original_size, checked_priority
from common.domain.processings.presets import names_preset
from common.domain.processings.processing import MAX_TEXT, Processing
from common.errors import InvalidParameter, StalledBody, TooManyRenditions, readable_size
from common.observability.telemetry import UPLOADS_SHED
from gateway.http.multipart import FormFields, ReceivedForm, receive_form
from gateway.http.multipart_parser import MAX_PARTS
from gateway.http.streaming import disconnected
from gateway.requests.parameters import resolved
from gateway.state import Gateway

KeyHeader = Annotated[
    str | None,
    Header(
        alias="Idempotency-Key",
        min_length=1,
        max_length=255,
        pattern=r"^[\x20-\x7e]+$",
        description="chosen by the client; repeated uploads with the same key create one image",
    ),
]
FIELDS = FormFields(
    file=("image", "file", "document"),
    # How often each text field may appear. Tags have their own limit, which applies once duplicates are dropped.
    texts={
        "processing": 1,
        "priority": 1,
        "rendition": 20,
        "tag": MAX_PARTS,
        "metadata": 1,
        "public_from": 1,
        "public_until": 1,
        "private": 1,
        "key": 1,
        "replace": 1,
        "uncover": 1,
        "respect_trash": 1,
        "original_size": 1,
    },
    # Uppy and Dropzone add these by themselves.
    is_ignored=lambda name: name in ("name", "type", "relativePath", "fullPath"),
    limits={
        "processing": f"may have {MAX_TEXT} characters",
        "tag": f"an image may have {MAX_TAGS} tags, of {LONGEST_TAG} characters each",
        "metadata": f"may have {MAX_METADATA_BYTES} bytes as JSON",
        "key": f"may have {LONGEST_KEY} characters",
    },
)
_SWITCH = TypeAdapter(bool)


def form_fields(settings: Settings) -> FormFields:
    """Returns the fields of a form that comes with a token, and the advice for a file that is too large for it."""
    if settings.max_file_bytes <= settings.max_upload_bytes:
        return FIELDS
    advice = f"Send it as a direct upload (POST /api/v1/uploads), which takes {readable_size(settings.max_file_bytes)}."
    return replace(FIELDS, if_too_large=advice, send_to="/api/v1/uploads")


@asynccontextmanager
async def received_form(
    request: Request, gateway: Gateway, payer: Payer, fields: FormFields, max_bytes: int
) -> AsyncIterator[ReceivedForm]:
    """Reads the request's form, as `receive_form` does.

    Its file may have up to `max_bytes`, and is discarded on exit.
    """
    declared = request.headers.get("Content-Length", "")
    content_type = request.headers.get("Content-Type", "")
    length = int(declared) if declared.isdecimal() else None
    with gateway.limits.spool(payer, length) as spool:
        async with body_in_time(request, gateway) as body:
            form = await receive_form(body, content_type, length, max_bytes, fields, spool)
        await check_client_stayed(request, gateway)
        yield form


async def check_client_stayed(request: Request, gateway: Gateway) -> None:
    """Checks that the client didn't leave while its upload was queued.

    Call it after reading the body, because a disconnect arrives behind the body's last byte.
    Raises ClientDisconnect.
    """
    if not gateway.limits.uploads.has_waited():
        return

    disconnect = asyncio.create_task(disconnected(request.receive))
    try:
        # Each short wait lets the server read its sockets. On a busy event loop, one long wait could end before that.
        for _ in range(3):
            await asyncio.wait([disconnect], timeout=0.002)
            if disconnect.done():
                UPLOADS_SHED.inc()
                gateway.limits.uploads.note_departure(asyncio.current_task())
                raise ClientDisconnect
    finally:
        disconnect.cancel()


async def note_if_client_left(request: Request, gateway: Gateway) -> None:
    """Tells the limit on uploads if a queued upload's client has left, so that it learns how long clients wait."""
    if gateway.limits.uploads.has_waited() and await request.is_disconnected():
        gateway.limits.uploads.note_departure(asyncio.current_task())


@asynccontextmanager
async def body_in_time(request: Request, gateway: Gateway) -> AsyncIterator[AsyncIterator[bytes]]:
    """Yields the request's body.

    Raises StalledBody if the block takes longer than UPLOAD_SECONDS.
    """
    async with aclosing(request.stream()) as body, upload_deadline(gateway):
        yield body


@asynccontextmanager
async def upload_deadline(gateway: Gateway) -> AsyncIterator[None]:
    """Ends the block with StalledBody after UPLOAD_SECONDS."""
    seconds = gateway.settings.upload_seconds
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError:
        raise StalledBody(f"The body did not come within {seconds:g} seconds; send it faster, or less of it.") from None


def options_of(form: ReceivedForm, caller: Principal, settings: Settings) -> UploadOptions:
    """Reads the text fields of a form.

    Raises what `checked_priority` and `checked_renditions` do.
    """
    priority = checked_priority(_text(form, "priority", Priority.NORMAL), caller, settings.high_priority_role)
    asked = _asked_renditions(form)
    window = checked_window(_text(form, "public_from") or None, _text(form, "public_until") or None)
    private = _text(form, "private").strip()
    return UploadOptions(
        renditions=checked_renditions(asked, settings),
        is_default=not asked,
        sent_names=sent_names(asked),
        priority=priority,
        labels=Labels(
            tags=checked_tags(_items(form, "tag"), "tag"),
            metadata=parsed_metadata(_text(form, "metadata")),
            private=_is_on("private", private) if private else None,
        ).with_window(window),
        key=checked_key(_text(form, "key")),
        replace=_is_on("replace", _text(form, "replace")),
        uncovers=_is_on("uncover", _text(form, "uncover")),
        respects_trash=_is_on("respect_trash", _text(form, "respect_trash")),
        original_size=checked_original_size(_text(form, "original_size")),
    )


def _asked_renditions(form: ReceivedForm) -> list[tuple[str, str]]:
    """Returns the name and the processing of each rendition that the form asks for."""
    asked = [(DEFAULT_NAME, text) for text in form.texts.get("processing", []) if text.strip()]
    for text in _items(form, "rendition"):
        name, has_steps, steps = text.partition("=")
        name = name.strip()
        # A name alone stands for the preset of that name.
        asked.append((name, steps if has_steps else f"@{name}"))
    return asked


def _text(form: ReceivedForm, name: str, default: str = "") -> str:
    """Returns the value of a field that appears at most once."""
    return form.texts.get(name, [default])[0]


def _items(form: ReceivedForm, name: str) -> list[str]:
    """Returns a list's items.

    An empty field is no item: /docs sends one for an empty list, and a browser for an unused input.
    """
    return [text for text in form.texts.get(name, []) if text]


def _is_on(name: str, text: str) -> bool:
    """Reads true, yes, on, 1 and their opposites in any letter case.

    An empty field is off, as if it were left out.
    """
    try:
        return _SWITCH.validate_python(text.strip() or False)
    except ValidationError:
        raise InvalidParameter(name, "must be true or false") from None


def sent_names(asked: Sequence[tuple[str, str]]) -> tuple[str, ...]:
    """Returns the names of those pairs of a name and a processing that ask for no preset."""
    return tuple(name for name, text in asked if not names_preset(text))


def checked_renditions(asked: Sequence[tuple[str, str]], settings: Settings) -> dict[str, Processing]:
    """Parses pairs of a name and a processing.

    Without any pair, this returns the renditions of DEFAULT_PROCESSING. The pair (`default`, `none`) makes none.

    Raises InvalidParameter, InvalidProcessing and TooManyRenditions.
    """
    if not asked:
        return dict(settings.default_renditions)
    names: dict[str, Processing] = {}
    for name, text in asked:
        if (name, text.strip().lower()) == (DEFAULT_NAME, NO_PROCESSING):
            continue
        check_name(name)
        if name in names:
            raise InvalidParameter("rendition", f"the name {name} is given twice; each rendition needs its own")
        names[name] = resolved(text, settings)

    limit = settings.max_renditions
    count = sum(not (steps.all_pages or is_page(name, steps.canonical)) for name, steps in names.items())
    if count > limit:
        raise TooManyRenditions(f"An image may have {limit} renditions, and this asks for {count}. Ask for fewer.")
    return names
