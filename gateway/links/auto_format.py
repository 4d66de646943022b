"""Decides which rendition a link with `format:auto` shows to a client."""

from dataclasses import dataclass, replace
from functools import lru_cache

from common.domain.delivery.accept_header import best_match, media_ranges, ranked_types
from common.domain.images.image import KeyedOriginal
from common.domain.processings.largest_animation import names_exact_size
from common.domain.processings.processing import Processing
from common.domain.processings.quality import same_look
from common.domain.processings.shape import Shape
from common.domain.visibility.viewers import Viewed
from common.errors import InvalidProcessing
from common.formats import Format
from common.formats.photo_detection import HEAD_BYTES, is_opaque_and_lossy
from common.ports import Ports
from gateway.dialects import Original
from gateway.dialects.svg_output import CLEANED, only_scales
from gateway.images.add_rendition import RenditionPolicy, expected_bytes, largest_within_limits
from gateway.images.copy_files import read_start

SHOWN_EVERYWHERE = (Format.JPEG, Format.PNG, Format.GIF)
MODERN = (Format.JXL, Format.AVIF, Format.WEBP)


@dataclass(frozen=True, slots=True)
class Choice:
    """Processings between which only stored data can decide.

    `legacy` counts if its rendition `is_legacy`: the link may have shown that, and links keep their bytes. Otherwise
    `for_photo` counts if the upload `is_photo`, and else `usual`.
    """

    usual: Processing
    for_photo: Processing | None
    legacy: Processing | None

    @property
    def processings(self) -> list[Processing]:
        return [each for each in (self.legacy, self.for_photo, self.usual) if each is not None]


def picture_formats(accept: str, usual: Format, *, with_jxl: bool = False) -> list[Format]:
    """Returns AVIF, WebP and the usual format, as far as the client takes them, the one that it likes best first.

    `with_jxl` puts JPEG XL first. These formats have to be named, because programs that accept `image/*` or everything
    often can't show them.
    """
    return ranked_types(accept, [kind for kind in MODERN if with_jxl or kind is not Format.JXL], usual)


@lru_cache(maxsize=512)
def choices(
    steps: Processing, shape: Shape, accept: str, policy: RenditionPolicy, *, may_shrink: bool = False
) -> tuple[Processing | Choice, ...]:
    """Returns the processing in each format that the client takes and this picture can have.

    The best comes first, and there is at least one. With `may_shrink`, a picture that is beyond the limits in all of
    those formats gets the largest size that each allows.

    Cached, because to check twenty steps takes milliseconds.
    """
    own = steps.output_format(shape.kind)
    fallback, photo_fallback = _fallbacks(steps, shape, accept, own)

    def has_full_size(output: Format) -> bool:
        in_format = _in_format(steps, output, own)
        if _moves(steps, shape) and largest_within_limits(in_format, shape, policy) != in_format:
            return False
        return is_possible(steps, shape, output, policy)

    offered = picture_formats(accept, fallback) or [fallback]
    must_shrink = may_shrink and not any(map(has_full_size, offered))

    def sized(output: Format) -> Processing:
        in_format = _in_format(steps, output, own)
        return largest_within_limits(in_format, shape, policy) if must_shrink else in_format

    def ranked(usual: Format, *, with_jxl: bool = False) -> list[Format]:
        taken = picture_formats(accept, usual, with_jxl=with_jxl)
        return [kind for kind in taken if kind is usual or is_possible(sized(kind), shape, kind, policy)]

    def translated(output: Format) -> Processing:
        return replace(sized(output), quality=steps.quality and same_look(steps.quality, output))

    def choice(output: Format) -> Processing | Choice:
        usual = translated(output)
        for_photo = translated(photo_fallback) if output is fallback and output is not photo_fallback else None
        return Choice(usual, for_photo, legacy) if for_photo or legacy not in (None, usual) else usual

    legacy = None
    if not (steps.lossless or must_shrink):
        legacy = next((_in_format(steps, kind, own) for kind in ranked(own)), None)
    return tuple(map(choice, ranked(fallback, with_jxl=policy.auto_jxl and not steps.lossless) or [fallback]))


@lru_cache(maxsize=512)
def link_choices(
    steps: Processing, upload: Viewed, accept: str, policy: RenditionPolicy
) -> tuple[Processing | Choice, ...]:
    """Like `choices`, but an SVG that is only scaled is sent as a cleaned file, if the client takes that."""
    if (
        upload.content_type == Format.SVG
        and best_match(media_ranges(accept), Format.SVG)
        and only_scales(steps, Original.of_file(upload))
    ):
        return (CLEANED,)
    return choices(steps, Shape.of(upload), accept, policy, may_shrink=not names_exact_size(steps))


def all_link_choices(steps: Processing, upload: Viewed, policy: RenditionPolicy) -> list[Processing]:
    """Returns each processing that a link with `format:auto` may show to some client."""
    offered = (link_choices(steps, upload, accept, policy) for accept in ("*/*", ",".join([*MODERN, "image/png"])))
    options = [option for each in offered for option in each]
    return [each for option in options for each in (option.processings if isinstance(option, Choice) else [option])]


async def is_photo(ports: Ports, upload: KeyedOriginal) -> bool:
    """Returns whether JPEG suits the upload, from the first bytes of its file.

    Raises what `read_start` does.
    """
    return is_opaque_and_lossy(await read_start(ports, upload, HEAD_BYTES))


def _fallbacks(steps: Processing, shape: Shape, accept: str, own: Format) -> tuple[Format, Format]:
    """Returns the formats for a client that names neither AVIF nor WebP: the usual one, and the one for a photo."""
    if steps.lossless and not _moves(steps, shape):
        return Format.PNG, Format.PNG
    if own is Format.JPEG and steps.background is None and any(step.removes_background for step in steps.steps):
        return Format.PNG, Format.PNG
    if own in SHOWN_EVERYWHERE:
        return own, own
    if _moves(steps, shape):
        return Format.GIF, Format.GIF
    taken = [kind for kind in (Format.PNG, Format.JPEG) if kind in picture_formats(accept, kind)] or [
        Format.PNG,
        Format.JPEG,
    ]
    gets_alpha = steps.background is None and any(step.adds_alpha for step in steps.steps)
    return taken[0], taken[-1 if own in MODERN and not gets_alpha else 0]


def is_possible(steps: Processing, shape: Shape, output: Format, policy: RenditionPolicy) -> bool:
    """Returns whether the picture can be made in that format within the limits, and keeps its motion."""
    try:
        expected_bytes(replace(steps, format=output), shape.kind, shape.size, shape.frames, policy)
    except InvalidProcessing:
        return False
    return output.is_animated or not _moves(steps, shape)


def _in_format(steps: Processing, output: Format, own: Format) -> Processing:
    """Without a format, it is the same rendition as that of an upload or link that names none."""
    return steps if output is own and steps != Processing() else replace(steps, format=output)


def _moves(steps: Processing, shape: Shape) -> bool:
    return shape.frames > 1 and not steps.first_frame and (shape.kind.is_animated or shape.kind is Format.AVIF)
