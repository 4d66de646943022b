"""Decides which rendition a link with `format:auto` shows to a client."""

from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial

from common.dialects import Original
from common.dialects.canonical import canonical
from common.dialects.vectors import CLEANED, only_scales
from common.domain.image import Upload
from common.domain.media_types import best_match, media_ranges, ranked_types
from common.domain.processing import Processing
from common.domain.quality import same_look
from common.errors import BlobNotFound, ImageNotFound, InvalidProcessing
from common.formats import Format
from common.formats.photos import HEAD_BYTES, is_opaque_and_lossy
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.images.add_rendition import RenditionPolicy, expected_bytes
from common.usecases.sources.withdraw_copy import withdraw_copy

SHOWN_EVERYWHERE = (Format.JPEG, Format.PNG, Format.GIF)
MODERN = (Format.AVIF, Format.WEBP)


@dataclass(frozen=True, slots=True)
class Choice:
    """Processings between which only stored data can decide.

    `legacy` counts if its rendition `is_legacy`: the link may have shown that, and links keep their bytes. Otherwise `for_photo`
    counts if the upload `is_photo`, and else `usual`."""

    usual: Processing
    for_photo: Processing | None
    legacy: Processing | None


def picture_formats(accept: str, usual: Format) -> list[Format]:
    """Returns AVIF, WebP and the usual format, as far as the client takes them, the one that it likes best first.

    AVIF and WebP have to be named, because programs that accept `image/*` or everything often can't show them."""
    return ranked_types(accept, MODERN, usual)


@lru_cache(maxsize=512)
def choices(steps: Processing, upload: Upload, accept: str, policy: RenditionPolicy) -> tuple[Processing | Choice, ...]:
    """Returns the processing in each format that the client takes and this picture can have: the best first, and at least one.

    Cached, because to check twenty steps takes milliseconds."""
    own = steps.output_format(Format(upload.content_type))
    fallback, photo_fallback = _fallbacks(steps, upload, accept, own)

    def ranked(usual: Format) -> list[Format]:
        return [kind for kind in picture_formats(accept, usual) if kind is usual or _is_possible(steps, upload, kind, policy)]

    def translated(output: Format) -> Processing:
        return replace(_in_format(steps, output, own), quality=steps.quality and same_look(steps.quality, output))

    def choice(output: Format) -> Processing | Choice:
        usual = translated(output)
        for_photo = translated(photo_fallback) if output is fallback and output is not photo_fallback else None
        return Choice(usual, for_photo, legacy) if for_photo or legacy not in (None, usual) else usual

    legacy = next((_in_format(steps, kind, own) for kind in ranked(own)), None)
    return tuple(map(choice, ranked(fallback) or [fallback]))


@lru_cache(maxsize=512)
def link_choices(steps: Processing, upload: Upload, accept: str, policy: RenditionPolicy) -> tuple[Processing | Choice, ...]:
    """Like `choices`, but an SVG that is only scaled is sent as a cleaned file, if the client takes that."""
    if (
        upload.content_type == Format.SVG
        and best_match(media_ranges(accept), Format.SVG)
        and only_scales(steps, Original.of(upload))
    ):
        return (CLEANED,)
    return choices(steps, upload, accept, policy)


@lru_cache(maxsize=512)
def source_choices(
    steps: Processing, upload: Upload, accept: str, policy: RenditionPolicy, offered: frozenset[Format]
) -> tuple[Processing | Choice, ...]:
    """Like `choices`, with only the `offered` ones of AVIF and WebP. Returns the canonical forms of URLs that name a format."""
    withheld = [kind for kind in MODERN if kind not in offered]
    accept = ",".join(part for part in accept.lower().split(",") if not any(kind in part for kind in withheld))
    in_canonical_form = partial(canonical, original=Original.of(upload))

    def canonical_choice(choice: Processing | Choice) -> Processing | Choice:
        if isinstance(choice, Processing):
            return in_canonical_form(choice)
        return (
            Choice(in_canonical_form(choice.usual), in_canonical_form(choice.for_photo), None)
            if choice.for_photo
            else in_canonical_form(choice.usual)
        )

    return tuple(map(canonical_choice, choices(steps, upload, accept, policy)))


async def is_photo(ports: Ports, upload: Upload) -> bool:
    """Returns whether JPEG suits the upload, from the first bytes of its file. Raises ImageNotFound.

    A copy that has lost its file is withdrawn."""
    with suppress(BlobNotFound):
        head = await ports.blobs.head(Bucket.RAW, upload.raw_key, HEAD_BYTES)
        if not upload.is_copy or head.size_bytes == upload.size_bytes:
            return is_opaque_and_lossy(head.content)
    if upload.is_copy:
        await withdraw_copy(ports, upload.id)
    raise ImageNotFound


def _fallbacks(steps: Processing, upload: Upload, accept: str, own: Format) -> tuple[Format, Format]:
    """Returns the formats for a client that names neither AVIF nor WebP: the usual one, and the one for a photo."""
    if own in SHOWN_EVERYWHERE:
        return own, own
    if _moves(steps, upload):
        return Format.GIF, Format.GIF
    taken = [kind for kind in (Format.PNG, Format.JPEG) if kind in picture_formats(accept, kind)] or [Format.PNG, Format.JPEG]
    gets_alpha = steps.background is None and any(step.adds_alpha for step in steps.steps)
    return taken[0], taken[-1 if own in MODERN and not gets_alpha else 0]


def _is_possible(steps: Processing, upload: Upload, output: Format, policy: RenditionPolicy) -> bool:
    size = upload.width, upload.height
    try:
        expected_bytes(replace(steps, format=output), Format(upload.content_type), size, upload.frames, policy)
    except InvalidProcessing:
        return False
    return output.is_animated or not _moves(steps, upload)


def _in_format(steps: Processing, output: Format, own: Format) -> Processing:
    """Without a format, it is the same rendition as that of an upload or link that names none."""
    return steps if output is own and steps != Processing() else replace(steps, format=output)


def _moves(steps: Processing, upload: Upload) -> bool:
    kind = Format(upload.content_type)
    return upload.frames > 1 and not steps.first_frame and (kind.is_animated or kind is Format.AVIF)
