"""Reads imgix's parameters, which are also ours, and checks imgix's signatures.

docs/reference/parameters.md lists them.
"""

import hashlib
import hmac
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial

from common.dialects import Original, Rights, UrlOptions
from common.dialects.background_removal import background_remover, refusal_of
from common.dialects.imgix.colours import read_recolors
from common.dialects.imgix.description import read_description
from common.dialects.imgix.layers import read_marks, read_text_steps
from common.dialects.imgix.layout import read_edges, read_face_zoom, read_layout
from common.dialects.imgix.names import is_ignored, is_refused
from common.dialects.imgix.query import Query
from common.dialects.imgix.redaction import read_redaction
from common.dialects.imgix.slips import find_slips
from common.dialects.imgix.steps import PADS, Layout, steps_for
from common.dialects.notes import IgnoredUse, Note
from common.dialects.values import number_in
from common.domain.delivery.link import parse_linked
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import MAX_STEPS, Processing, resolve
from common.domain.sources.leeway import Leeway
from common.domain.steps import Recolor, Step, Trim
from common.domain.steps.arguments import printable
from common.domain.steps.output import MAX_PAGE, SECOND, to_second
from common.domain.steps.plugin import PluginStep
from common.errors import InvalidParameter, InvalidProcessing
from common.formats import OUTPUTS, Format

# Without `q`, a picture looks like a JPEG of this quality, as at imgproxy and thumbor.
DEFAULT_LOOK = 80
# The quality that `auto=compress` stands for.
COMPRESSED_QUALITY = 45

_FORMATS = OUTPUTS | {
    "jpg": Format.JPEG,
    "pjpg": Format.JPEG,
    "png8": Format.PNG,
    "png32": Format.PNG,
    "tif": Format.TIFF,
}
_OTHER_FORMATS = ("jp2", "jxr", "mp4", "webm", "spritesheet")
_ALWAYS_LOSSY = (Format.JPEG, Format.AVIF)
_ENLARGING_FITS = {"max": "clip", "min": "crop", "fillmax": "fill"}


def is_signed(token: str, signature: str, path_and_query: str) -> bool:
    """Returns whether the signature is imgix's: the MD5 of token, path and query, as they were sent and without `s`."""
    digest = hashlib.md5((token + path_and_query).encode(errors="surrogatepass")).hexdigest()  # noqa: S324  # nosec B324
    return signature.isascii() and hmac.compare_digest(digest, signature.lower())


def parse(
    query: str, presets: Mapping[str, Processing], *, defaults: str = "", unsigned: Collection[str] | None = None
) -> UrlOptions:
    """Takes the query as it was sent, without the signature.

    Raises InvalidParameter.

    `defaults` and `unsigned` are the source's fields, but `unsigned` is None for a signed URL.
    """
    given = Query(query)
    dropped = {} if unsigned is None else given.drop_opt_in(unsigned)
    own = dict(given.rest)
    given.add_defaults(defaults, unsigned)
    crop = given.rest.get("crop", "")
    description = read_description(given)
    marks = read_marks(given)
    redaction = read_redaction(given)
    last = (*read_text_steps(given), *([redaction] if redaction else []))
    removal = _background_removal(given)
    _refuse_unsupported(given.rest)
    edges = read_edges(given)
    face_zoom = read_face_zoom(given)
    recolors = read_recolors(given)
    keeps_gamut = given.switch("cs", ("origin",))
    prefers_lossless = given.switch("lossless")
    second = _second(given, is_signed=unsigned is None)
    ignored: list[Note] = [name for name, value in (given.rest | dropped).items() if value and is_ignored(name, value)]
    layout = read_layout(given, edges, face_zoom, recolors, ignored)
    if face_zoom and not (layout.ratio or (layout.width and layout.height)):
        ignored.append(IgnoredUse("fit", "=facearea", " without a shape"))
    ignored += (
        [IgnoredUse("trim", condition=" with a size that depends on it")] if edges.trim and not layout.can_trim else []
    )
    auto = given.words("auto")
    ignored += [IgnoredUse("auto", f"={word}") for word in ("enhance", "redeye", "true") if word in auto]
    preset = given.text("preset")
    steps = given.text("steps")
    before = _preset(preset, presets)
    (after, picks_format) = read_steps(steps)
    if layout.needs_size and any(isinstance(step, Trim) for step in before.steps):
        raise InvalidParameter(
            "preset", "trims the picture, so it can't go with parameters that need its size; leave those out"
        )
    asked = replace(_output(given, layout, ignored), second=second)
    picks_format = (picks_format or "format" in auto) and not (asked.format or after.format)
    output = merged(merged(before, after), asked)
    output = replace(
        output,
        format=None if picks_format else output.format,
        quality=output.quality or (COMPRESSED_QUALITY if "compress" in auto and not output.lossless else None),
        keeps_gamut=output.keeps_gamut or keeps_gamut,
    )
    ignored += ["lossless"] * (prefers_lossless and output.format in _ALWAYS_LOSSY)
    page = _page(given, ignored)
    adds_steps = steps or removal or layout.needs_size or steps_for(layout, (1, 1), None)
    make = partial(_processing, (*removal, *before.steps), layout, (*last, *after.steps), output, page)
    leeway = Leeway.of_url(names_quality=bool(output.quality), is_lossless=prefers_lossless or output.lossless)
    is_preset = bool(preset) and not (adds_steps or last or asked.background or asked.first_frame)
    signed_only = (_names_of(after) if steps else ()) + ("watermark",) * bool(marks)
    return UrlOptions(
        processing=(lambda original: _lossless(make(original), original, picks_format)) if prefers_lossless else make,
        auto_formats=frozenset((Format.AVIF, Format.WEBP) if picks_format else ()),
        look=None if output.quality else DEFAULT_LOOK,
        leeway=leeway if output.format else leeway | Leeway.PNG,
        expires_at=read_expiry(given),
        is_attachment="dl" in given.rest,
        filename=given.text("dl") or None,
        rights=Rights(
            is_preset,
            passes_presets_only=is_preset and keeps_preset(before, replace(asked, page=page)),
            signed_only=signed_only,
        ),
        page=page or output.page or 1,
        marks=marks,
        may_send_svg=True,
        has_default_steps="steps" not in own,
        description=description,
        ignored=tuple(ignored),
        slips=find_slips(own, layout, crop),
    )


def _processing(
    before: tuple[Step, ...],
    layout: Layout,
    after: tuple[Step, ...],
    output: Processing,
    page: int | None,
    original: Original,
) -> Processing:
    """Returns the processing that the parameters mean for this original.

    The background's removal and a preset's steps come first, and those of `steps` last.
    imgix ignores `page` for anything but a PDF.
    """
    if page and original.kind is Format.PDF:
        output = replace(output, page=page)
    if original.kind.is_drawn:
        before = Processing(steps=before).applied_to(original.kind).steps
        layout = replace(layout, fit=_ENLARGING_FITS.get(layout.fit, layout.fit))
    size = Processing(steps=before).size_after(original.size)
    focus = original.focus if all(step.removes_background for step in before) else None
    processing = replace(output, steps=(*before, *steps_for(layout, size, focus), *after)).with_faces_first()
    # Workers parse the text, with a format that may be picked later.
    may_be_long = before or after or output.keeps_gamut or any(isinstance(step, Recolor) for step in layout.filters)
    text = replace(processing, format=Format.AVIF).canonical if may_be_long else ""
    if len(text) > processing.max_text or text.count("|") >= MAX_STEPS:
        if not (before or after):
            raise InvalidParameter("query", f"may make {MAX_STEPS} steps; use fewer parameters")
        raise InvalidParameter(
            "steps" if after else "preset", f"may make {MAX_STEPS} steps with the other parameters; use fewer"
        )
    return processing


def _lossless(processing: Processing, original: Original, picks_format: bool) -> Processing:
    """Applies `lossless=1`, unless the result's format can't do that."""
    if not picks_format and processing.output_format(original.kind) in _ALWAYS_LOSSY:
        return processing
    return replace(processing, lossless=True, quality=None)


def _background_removal(given: Query) -> tuple[Step, ...]:
    """Reads `bg-remove`.

    Without a plugin for it, the parameter stays, and is refused.
    """
    remover = background_remover() if "bg-remove" in given.rest else None
    return (remover,) if remover and given.switch("bg-remove") else ()


def _refuse_unsupported(given: Mapping[str, str]) -> None:
    names = []
    for name, value in given.items():
        match name, value.lower():
            case (_, "") | ("mask", "corners") | ("mask-bg", _):
                pass
            case "fm", kind if kind in _OTHER_FORMATS:
                names.append(f"fm={kind}")
            case "frame", frames if re.fullmatch("[0-9,-]+", frames) and number_in(frames) not in (0, 1):
                names.append("frame other than 1")
            case _ if is_refused(name, value):
                names.append(printable(name))
    if names:
        raise refusal_of(names)


def _output(given: Query, layout: Layout, ignored: list[Note]) -> Processing:
    if (fill := given.text("fill").lower()) in ("blur", "gen", "generative", "gradient"):
        ignored.append(IgnoredUse("fill", f"={fill}"))
    fill_colour = given.colour("fill-color")
    colour = given.colour("bg")
    mask_colour = given.colour("mask-bg")
    quality = given.number("q", 0, 100, "75")
    return Processing(
        background=(fill_colour if layout.fit in PADS else None) or colour or (mask_colour if layout.radii else None),
        format=_FORMATS.get(given.choice("fm", _FORMATS)),
        quality=None if quality is None else max(1, round(quality)),
        first_frame=given.choice("frame", ("0", "1")) == "1",
    )


def _page(given: Query, ignored: list[Note]) -> int | None:
    """Returns the page number, or None.

    An invalid value is ignored, because a website may add its own `page` to every URL.
    """
    text = given.text("page")
    if re.fullmatch("[0-9]{1,9}", text) and int(text):
        return min(int(text), MAX_PAGE)
    ignored += ["page"] * (text not in ("", "0"))
    return None


def _second(given: Query, *, is_signed: bool) -> Decimal | None:
    """Reads `video-thumbnail`, unsigned in tenths.

    An invalid value stays, and is ignored.
    """
    if given.switch("video-thumbnail", ("auto",)) or not SECOND.fullmatch(given.rest.get("video-thumbnail", "")):
        return None
    return to_second(given.text("video-thumbnail"), 3 if is_signed else 1)


def _preset(name: str, presets: Mapping[str, Processing]) -> Processing:
    try:
        return resolve(f"@{name.removeprefix('@')}", presets, presets_only=True) if name else Processing()
    except InvalidProcessing:
        raise InvalidParameter(
            "preset", f"takes a preset's name; the presets are: {', '.join(presets) or 'none'}"
        ) from None


def read_steps(text: str) -> tuple[Processing, bool]:
    """Returns the processing of `steps`, and whether it has `format:auto`."""
    try:
        return parse_linked(text) if text else (Processing(), False)
    except InvalidProcessing as error:
        raise InvalidParameter("steps", error.detail) from None


def _names_of(own: Processing) -> tuple[str, ...]:
    """Returns the names that a source's `unsigned` must list to allow the parameter `steps`.

    Only plugins' steps can be allowed by name, because no other parameter names them.
    """
    names = tuple(step.name for step in own.steps if isinstance(step, PluginStep))
    return names if own == Processing(steps=own.steps) and len(set(names)) == len(own.steps) > 0 else ("steps",)


def merged(first: Processing, second: Processing) -> Processing:
    """Returns an output without steps, in which the second processing overrides the first."""
    return Processing(
        page=second.page or first.page,
        second=first.second if second.second is None else second.second,
        background=second.background or first.background,
        format=second.format or first.format,
        quality=None if second.lossless else second.quality or first.quality,
        lossless=second.lossless or (first.lossless and not second.quality),
        keeps_gamut=second.keeps_gamut or first.keeps_gamut,
        effort=first.effort if second.effort is Effort.NORMAL else second.effort,
        first_frame=second.first_frame or first.first_frame,
        max_bytes=second.max_bytes or first.max_bytes,
    )


def keeps_preset(preset: Processing, asked: Processing) -> bool:
    """Whether a URL's output changes only what PRESETS_ONLY allows.

    That is the format, the quality, and a page if the preset has none.
    """
    allowed = Processing(format=asked.format, quality=asked.quality, page=preset.page or asked.page)
    return merged(preset, asked) == merged(preset, allowed)


def read_expiry(given: Query) -> datetime | None:
    """Takes `expires` out of the query.

    Raises InvalidParameter.
    """
    if not (text := given.text("expires")):
        return None
    if not re.fullmatch(r"[0-9]{1,11}(\.[0-9]{1,9})?", text):
        raise InvalidParameter("expires", "takes the seconds since 1970, as in expires=1893456000")
    return datetime.fromtimestamp(int(text.partition(".")[0]), UTC)
