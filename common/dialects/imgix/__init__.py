"""Reads imgix's parameters, which are also ours, and checks imgix's signatures. docs/reference/parameters.md lists them."""

import hashlib
import hmac
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from fractions import Fraction
from functools import partial

from common.dialects import Original, UrlOptions
from common.dialects.imgix.description import AS_JSON
from common.dialects.imgix.names import is_ignored, is_refused
from common.dialects.imgix.query import Query, number_in
from common.dialects.imgix.steps import CUTS, PADS, Edges, Layout, Length, Span, read_edges, steps_for, thousandths
from common.dialects.imgix.text import read_text_steps
from common.dialects.imgix.watermark import read_marks
from common.domain.encoder_effort import Effort
from common.domain.link import parse_linked
from common.domain.processing import MAX_STEPS, Processing, resolve
from common.domain.step_arguments import CENTER, POSITIONS, Point
from common.domain.steps import Blur, Brightness, Contrast, Flip, Grayscale, Mirror, Pixelate, Saturation, Sharpen, Step, Trim
from common.domain.steps.output import MAX_PAGE
from common.domain.steps.plugin import PluginStep
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from common.formats import OUTPUTS, Format

# The quality that `auto=compress` stands for.
COMPRESSED_QUALITY = 45
# imgix doesn't say what its numbers measure, so these are estimates: `blur` for a sigma of 1 pixel, and `sharp` for an amount of 1.
BLUR_PER_SIGMA, SHARP_PER_AMOUNT = 5, 20

_FORMATS = OUTPUTS | {
    "jpg": Format.JPEG,
    "pjpg": Format.JPEG,
    "png8": Format.PNG,
    "png32": Format.PNG,
    "tif": Format.TIFF,
}
_OTHER_FORMATS = ("jp2", "jxr", "mp4", "webm", "blurhash", "spritesheet")
_FITS = ("clip", "max", "crop", "min", "scale", "fill", "fillmax")
_NEAREST_FITS = {"clamp": "fill", "facearea": "crop"}
_ENLARGING_FITS = {"max": "clip", "min": "crop", "fillmax": "fill"}
_SUBJECTS = ("faces", "face", "entropy", "edges", "auto")
_CROPS = ("top", "bottom", "left", "right", "center", "centre", "middle", "focalpoint", *_SUBJECTS)
_FLIPS: dict[str, tuple[Step, ...]] = {"h": (Mirror(),), "v": (Flip(),), "hv": (Mirror(), Flip()), "vh": (Mirror(), Flip())}
_STARTS = {"left": 0, "center": 1, "right": 2}, {"top": 0, "middle": 1, "center": 1, "bottom": 2}
_USUAL_RADIUS = Length(Fraction(1, 5), is_relative=True)


def is_signed(token: str, signature: str, path_and_query: str) -> bool:
    """Returns whether the signature is imgix's: the MD5 of token, path and query, as they were sent and without `s`."""
    digest = hashlib.md5((token + path_and_query).encode(errors="surrogatepass")).hexdigest()  # noqa: S324  # nosec B324
    return signature.isascii() and hmac.compare_digest(digest, signature.lower())


def parse(
    query: str, presets: Mapping[str, Processing], *, defaults: str = "", unsigned: Collection[str] | None = None
) -> UrlOptions:
    """Takes the query as it was sent, without the signature. Raises InvalidParameter.

    `defaults` and `unsigned` are the source's fields, but `unsigned` is None for a signed URL."""
    given = Query(query)
    dropped = {} if unsigned is None else given.drop_opt_in(unsigned)
    given.add_defaults(defaults, unsigned)
    is_described = given.rest.get("fm", "").lower() == "json" and bool(given.text("fm"))
    marks, texts = read_marks(given), read_text_steps(given)
    _refuse_unsupported(given.rest)
    edges = read_edges(given)
    face_zoom = _face_zoom(given)
    ignored = [name for name, value in (given.rest | dropped).items() if value and is_ignored(name, value)]
    layout = _layout(given, edges, face_zoom, ignored)
    ignored += ["fit=facearea without a shape"] if face_zoom and not (layout.ratio or (layout.width and layout.height)) else []
    ignored += ["trim with a size that depends on it"] if edges.trim and not layout.can_trim else []
    auto = given.words("auto")
    ignored += [f"auto={word}" for word in ("enhance", "redeye", "true") if word in auto]
    preset, steps = given.text("preset"), given.text("steps")
    before, (after, picks_format) = _preset(preset, presets), _own_steps(steps)
    if layout.needs_size and any(isinstance(step, Trim) for step in before.steps):
        raise InvalidParameter("preset", "trims the picture, so it can't go with parameters that need its size; leave those out")
    asked = _output(given, layout, ignored)
    picks_format = (picks_format or "format" in auto) and not (asked.format or after.format)
    output = merged(merged(before, after), asked)
    output = replace(
        output,
        format=None if picks_format else output.format,
        quality=output.quality or (COMPRESSED_QUALITY if "compress" in auto else None),
    )
    page = _page(given, ignored)
    adds_steps = layout.needs_size or layout.flips or layout.degrees or layout.filters or steps or edges.trim or any(edges.padding)
    return UrlOptions(
        processing=partial(_processing, before.steps, layout, (*texts, *after.steps), output, page),
        auto_formats=frozenset((Format.AVIF, Format.WEBP) if picks_format else ()),
        expires_at=_expiry(given),
        is_attachment="dl" in given.rest,
        filename=given.text("dl") or None,
        is_preset=bool(preset) and not (adds_steps or texts or asked.background or asked.first_frame),
        names_preset=bool(preset),
        page=page or output.page or 1,
        marks=marks,
        signed_only=(_names_of(after) if steps else ()) + ("watermark",) * bool(marks),
        may_send_svg=True,
        description=AS_JSON if is_described else None,
        ignored=tuple(ignored),
    )


def _processing(
    before: tuple[Step, ...], layout: Layout, after: tuple[Step, ...], output: Processing, page: int | None, original: Original
) -> Processing:
    """Returns the processing that the parameters mean for this original.

    A preset's steps come first, and those of `steps` last. imgix ignores `page` for anything but a PDF."""
    if page and original.kind is Format.PDF:
        output = replace(output, page=page)
    if original.kind.is_drawn:
        before = Processing(steps=before).applied_to(original.kind).steps
        layout = replace(layout, fit=_ENLARGING_FITS.get(layout.fit, layout.fit))
    size = [original.size, *(size for _, size in Processing(steps=before).sizes(original.size))][-1]
    processing = replace(output, steps=(*before, *steps_for(layout, size, None if before else original.focus), *after))
    # Workers parse the text, with a format that may be picked later.
    text = replace(processing, format=Format.AVIF).canonical if before or after else ""
    if len(text) > processing.max_text or text.count("|") >= MAX_STEPS:
        raise InvalidParameter("steps" if after else "preset", f"may make {MAX_STEPS} steps with the other parameters; use fewer")
    return processing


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
                names.append("".join(char if char.isprintable() else "?" for char in name[:40]))
    if names:
        raise UnsupportedOptions(names)


def _layout(given: Query, edges: Edges, face_zoom: Decimal | None, ignored: list[str]) -> Layout:
    """Adds to `ignored` what is only approximated."""
    fit, crops = _fit(given, ignored), _known_words(given, "crop", _CROPS, ignored)
    fit = _NEAREST_FITS.get(fit, fit)
    ratio, zoom = _ratio(given), given.number("fp-z", 0, 100, "2") or Fraction(1)
    return Layout(
        rect=_rect(given),
        width=_side(given, "w"),
        height=_side(given, "h"),
        dpr=given.number("dpr", 0, 10, "2") or Fraction(1),
        ratio=ratio if fit in (*CUTS, *PADS) else None,
        fit=fit,
        position=_position(given, crops),
        # The subject is always found, so what follows it in the list is never needed.
        finds_subject=bool(face_zoom) or any(word in _SUBJECTS for word in crops[:1]),
        face_zoom=face_zoom,
        zoom=zoom if fit in CUTS and crops[:1] == ["focalpoint"] else Fraction(1),
        flips=_FLIPS.get(given.choice("flip", _FLIPS), ()),
        degrees=_degrees(given),
        pivots=given.choice("rot-type", ("straighten", "pivot")) == "pivot",
        filters=_filters(given),
        radii=_radii(given),
        edges=edges,
    )


def _face_zoom(given: Query) -> Decimal | None:
    """Returns the zoom of `fit=facearea`, or None for another fit. As at imgix, the face fills the picture without `facepad`."""
    fits = (word.strip() for word in given.rest.get("fit", "").lower().split(","))
    if next((word for word in fits if word in (*_FITS, *_NEAREST_FITS)), "") != "facearea":
        return None
    # No value is refused: a page gets its picture with the nearest zoom.
    return thousandths(min(max(number_in(given.text("facepad").lower()) or Fraction(1), Fraction(1)), Fraction(10)))


def _fit(given: Query, ignored: list[str]) -> str:
    """A second word is imgix's fallback for `facearea`."""
    words = _known_words(given, "fit", (*_FITS, *_NEAREST_FITS), ignored) or ["clip"]
    ignored += ["fit=clamp"] if words[0] == "clamp" else []
    return words[0]


def _known_words(given: Query, name: str, known: Collection[str], ignored: list[str]) -> list[str]:
    """Pages send words that imgix doesn't know either, such as `crop=true`, and still get their picture there."""
    words = given.words(name)
    ignored += [f"an unknown value of {name}"] if any(word not in known for word in words) else []
    return [word for word in words if word in known]


def _length(text: str) -> Length | None:
    """Between 0 and 1, a number is a fraction of a side. So is 1.0, but 1 is a pixel."""
    number = number_in(text)
    return None if number is None else Length(number, is_relative=0 < number < 1 or (number == 1 and "." in text))


def _side(given: Query, name: str) -> Length | None:
    length = _length(given.text(name).lower() or "0")
    if length is None or length.number < 0:
        raise InvalidParameter(name, f"takes pixels, or a fraction of the original, as in {name}=400 or {name}=0.5")
    return length if length.number else None


def _ratio(given: Query) -> Fraction | None:
    if not (text := given.text("ar").lower()):
        return None
    sides = [number_in(side.strip(" ")) for side in re.split("[:x,/]", text, maxsplit=2)]
    across, down, *more = [*sides, Fraction(1)]
    if len(more) > 1 or not (across and down and down > 0 and Fraction(1, 10_000) <= across / down <= 10_000):
        raise InvalidParameter("ar", "takes the ratio of width to height, as in ar=16:9")
    return across / down


def _rect(given: Query) -> tuple[Span, Span] | None:
    if not (words := given.words("rect")):
        return None
    spans = []
    for starts, start, length in zip(_STARTS, words, words[2:], strict=False):
        at, size = Fraction(starts[start], 2) if start in starts else _length(start), _length("1.0" if length == "full" else length)
        if at is not None and size and size.number > 0:
            spans.append(Span(at, size))
    if len(words) != 4 or len(spans) != 2:
        raise InvalidParameter("rect", "takes x, y, width and height, as in rect=10,20,400,300 or rect=center,top,0.5,full")
    return spans[0], spans[1]


def _position(given: Query, crops: list[str]) -> Point | None:
    x, y = given.number("fp-x", 0, 1, "0.3"), given.number("fp-y", 0, 1, "0.7")
    if crops[:1] == ["focalpoint"]:
        if x is None and y is None:
            return None
        return CENTER[0] if x is None else thousandths(x), CENTER[1] if y is None else thousandths(y)
    sides = [next((word for word in crops if word in axis), "") for axis in (("top", "bottom"), ("left", "right"))]
    return POSITIONS["-".join(filter(None, sides)) or "center"] if crops else None


def _degrees(given: Query) -> int:
    """Returns the angle clockwise. imgix turns anticlockwise."""
    angle = given.number("rot", -360, 360, "90") or 0
    if angle % 90:
        raise InvalidParameter("rot", "takes a right angle: 0, 90, 180 or 270")
    return int(-angle % 360)


def _filters(given: Query) -> tuple[Step, ...]:
    steps: list[Step] = []
    for name, step in ("bri", Brightness), ("con", Contrast), ("sat", Saturation):
        if amount := thousandths(given.number(name, -100, 100, "20") or Fraction(0)):
            steps.append(Grayscale() if step is Saturation and amount == -100 else step(amount=amount))
    minimum = Fraction(1, 10)
    if sharp := given.number("sharp", 0, 100, "20"):
        steps.append(Sharpen(amount=thousandths(max(minimum, sharp / SHARP_PER_AMOUNT))))
    if blur := given.number("blur", 0, 2000, "50"):
        steps.append(Blur(amount=thousandths(min(max(minimum, blur / BLUR_PER_SIGMA), Fraction(100)))))
    if (side := round(given.number("px", 0, 1000, "10") or 0)) > 1:
        steps.append(Pixelate(side=side))
    return tuple(steps)


def _radii(given: Query) -> tuple[Length, ...]:
    words, is_masked = given.words("corner-radius"), given.text("mask").lower() == "corners"
    radii = [radius for radius in map(_length, words[:4]) if radius and radius.number >= 0]
    if len(radii) != len(words) or len(radii) not in (0, 1, 4):
        raise InvalidParameter("corner-radius", "takes one radius, or four from the top left on, as in corner-radius=20,20,0,0")
    if any(radius.number for radius in radii):
        return tuple(radii * (4 // len(radii)))
    return (_USUAL_RADIUS,) * 4 if is_masked and len(radii) < 4 else ()


def _output(given: Query, layout: Layout, ignored: list[str]) -> Processing:
    if (fill := given.text("fill").lower()) in ("blur", "gen", "generative", "gradient"):
        ignored.append(f"fill={fill}")
    fill_colour, colour, mask_colour = given.colour("fill-color"), given.colour("bg"), given.colour("mask-bg")
    quality = given.number("q", 0, 100, "75")
    return Processing(
        background=(fill_colour if layout.fit in PADS else None) or colour or (mask_colour if layout.radii else None),
        format=_FORMATS.get(given.choice("fm", _FORMATS)),
        quality=None if quality is None else max(1, round(quality)),
        first_frame=given.choice("frame", ("0", "1")) == "1",
    )


def _page(given: Query, ignored: list[str]) -> int | None:
    """Returns the page number, or None. An invalid value is ignored, because a website may add its own `page` to every URL."""
    text = given.text("page")
    if re.fullmatch("[0-9]{1,9}", text) and int(text):
        return min(int(text), MAX_PAGE)
    ignored += ["page"] * (text not in ("", "0"))
    return None


def _preset(name: str, presets: Mapping[str, Processing]) -> Processing:
    try:
        return resolve(f"@{name.removeprefix('@')}", presets, presets_only=True) if name else Processing()
    except InvalidProcessing:
        raise InvalidParameter("preset", f"takes a preset's name; the presets are: {', '.join(presets) or 'none'}") from None


def _own_steps(text: str) -> tuple[Processing, bool]:
    """Returns the processing of `steps`, and whether it has `format:auto`."""
    try:
        return parse_linked(text) if text else (Processing(), False)
    except InvalidProcessing as error:
        raise InvalidParameter("steps", error.detail) from None


def _names_of(own: Processing) -> tuple[str, ...]:
    """Returns the names that a source's `unsigned` must list to allow the parameter `steps`.

    Only plugins' steps can be allowed by name, because no other parameter names them."""
    names = tuple(step.name for step in own.steps if isinstance(step, PluginStep))
    return names if own == Processing(steps=own.steps) and len(set(names)) == len(own.steps) > 0 else ("steps",)


def merged(first: Processing, second: Processing) -> Processing:
    """Returns an output without steps, in which the second processing overrides the first."""
    return Processing(
        page=second.page or first.page,
        background=second.background or first.background,
        format=second.format or first.format,
        quality=second.quality or first.quality,
        effort=first.effort if second.effort is Effort.NORMAL else second.effort,
        first_frame=second.first_frame or first.first_frame,
        max_bytes=second.max_bytes or first.max_bytes,
    )


def _expiry(given: Query) -> datetime | None:
    if not (text := given.text("expires")):
        return None
    if not re.fullmatch(r"[0-9]{1,11}(\.[0-9]{1,9})?", text):
        raise InvalidParameter("expires", "takes the seconds since 1970, as in expires=1893456000")
    return datetime.fromtimestamp(int(text.partition(".")[0]), UTC)
