"""A processing says what is made of a picture. Its text is `step *("|" step)`, where a step is `name[:arg…]`. This parses it.

Each processing has one canonical text, and `parse(p.canonical) == p`.
To add a step, write a line in STEPS here and a function of its name in worker/imaging/steps/drawing.py.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from decimal import Decimal

from common.domain.steps import CENTER, POSITIONS, Crop, Filter, Fit, Pad, Point, Resize, Rotate, Step, plain
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size

DEFAULT = "resize:800|grayscale"
DEFAULT_QUALITY = 85
# AVIF uses another scale: 75 looks like a JPEG of 85, in three quarters of the bytes.
DEFAULT_AVIF_QUALITY = 75
GRAYSCALE = "grayscale"
TRIM = "trim"
MAX_SIDE = 16_384
MAX_TEXT = 1_000
MAX_STEPS = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Processing:
    """Without a `format`, the output has the format of the upload, or JPEG for a HEIC. Without a `quality`, the format's default
    counts. `background` is the colour under transparent parts, as RRGGBB; without it they stay transparent, or become white if the
    format can't keep them."""

    steps: tuple[Step, ...] = ()
    background: str | None = None
    format: Format | None = None
    quality: int | None = None

    @property
    def canonical(self) -> str:
        output = [f"background:{self.background}"] if self.background else []
        output += [f"format:{self.format.label}"] if self.format else []
        output += [f"quality:{self.quality}"] if self.quality else []
        return "|".join([step.canonical for step in self.steps] + output)

    @property
    def needs_colours(self) -> bool:
        """False if the picture becomes gray, and no step before that needs its colours."""
        for step in self.steps:
            if step.name == GRAYSCALE:
                return False
            if isinstance(step, Filter) and not step.works_on_gray:
                return True
        return True

    @property
    def leading_resize(self) -> Resize | None:
        """The resize that comes first, if there is one. Making the picture gray before it makes no difference."""
        first = next((step for step in self.steps if step.name != GRAYSCALE), None)
        return first if isinstance(first, Resize) else None

    def sizes(self, size: Size) -> Iterator[tuple[Step, Size]]:
        """Yields each step with the size after it, for a picture of that size. Raises InvalidProcessing, which names the step."""
        for step in self.steps:
            try:
                size = step.size_after(size)
            except InvalidProcessing as error:
                raise InvalidProcessing(f"{step.canonical}: {error.detail}") from None
            yield step, size

    def output_format(self, given: Format) -> Format:
        return self.format or (given if given.is_written else Format.JPEG)

    def output_quality(self, output: Format) -> int:
        return self.quality or (DEFAULT_AVIF_QUALITY if output is Format.AVIF else DEFAULT_QUALITY)

    def check_size(self, given: Format, size: Size, frames: int, limits: Limits) -> Size:
        """Returns the size of the output, for an upload of the given format, size and number of frames.

        Raises InvalidProcessing, which names the step, if that isn't possible or is over a limit."""
        output = self.output_format(given)
        size = self.check_steps(size, frames if output.is_animated else 1, limits)
        if max(size) > output.max_side or size[0] * size[1] > output.max_pixels:
            raise InvalidProcessing(
                f"format:{output.label}: a side may have {output.max_side} pixels and the whole {output.max_pixels}, and the "
                f"picture has {size[0]} × {size[1]}. Make it smaller, or choose another format."
            )
        return size

    def check_steps(self, size: Size, kept: int, limits: Limits) -> Size:
        """Does what `check_size` does for `kept` frames, without the limits of the output's format."""
        for step, (width, height) in self.sizes(size):
            if width > MAX_SIDE or height > MAX_SIDE or width * height > limits.pixels:
                raise InvalidProcessing(
                    f"{step.canonical}: would make a picture of {width} × {height} pixels; "
                    f"a side may have {MAX_SIDE} and the whole {limits.pixels / 1e6:g} megapixels. Ask for a smaller one."
                )
            if width * height * kept > limits.total_pixels:
                raise InvalidProcessing(
                    f"{step.canonical}: would make {kept} frames of {width} × {height} pixels; "
                    f"all frames together may have {limits.total_pixels}. Ask for smaller ones."
                )
            size = width, height
        return size


# Parsing. A parser takes the step's name and its arguments. It raises InvalidProcessing with the end of a sentence that begins with
# the step.

Parser = Callable[[str, list[str]], Step]
_NUMBER = re.compile(r"[0-9]{1,9}", re.ASCII)
_DECIMAL = re.compile(r"[0-9]{1,9}(\.[0-9]{1,3})?", re.ASCII)
_BOX = re.compile(r"([0-9]{1,9})(?:x([0-9]{1,9}))?|x([0-9]{1,9})", re.ASCII)
_COLOUR = re.compile(r"[0-9a-f]{6}", re.ASCII)
_POINT = re.compile(r"(0(?:\.[0-9]{1,3})?|1(?:\.0{1,3})?)x(0(?:\.[0-9]{1,3})?|1(?:\.0{1,3})?)", re.ASCII)
_AREA = re.compile(r"([0-9]{1,9})x([0-9]{1,9})\+([0-9]{1,9})\+([0-9]{1,9})", re.ASCII)


def _resize(name: str, arguments: list[str]) -> Step:
    box = _BOX.fullmatch(arguments[0]) if arguments else None
    if box is None:
        raise InvalidProcessing("takes a width, a height or a box in pixels, as in resize:800, resize:x600 or resize:800x600:fill.")
    width = box[1] and _within(int(box[1]), "the width", 1, MAX_SIDE)
    height = (box[2] or box[3]) and _within(int(box[2] or box[3]), "the height", 1, MAX_SIDE)
    options = arguments[1:]
    down = options[-1:] == ["down"]
    modes = options[:-1] if down else options
    if modes and not (width and height):
        raise InvalidProcessing(f"{modes[0]!r} does not go with one side; after it may come only down, as in resize:800:down.")
    focus = _focus(modes.pop()) if len(modes) == 2 and modes[0] == Fit.FILL else CENTER
    if len(modes) > 1 or (modes and modes[0] not in tuple(Fit)):
        raise InvalidProcessing(
            "after the box may come fit, fill or stretch, a position for fill, and then down, as in resize:800x600:fill:top:down."
        )
    return Resize(width=width or None, height=height or None, fit=Fit(modes[0]) if modes else Fit.FIT, focus=focus, down=down)


def _focus(text: str) -> Point:
    if text in POSITIONS:
        return POSITIONS[text]
    point = _POINT.fullmatch(text)
    if point is None:
        raise InvalidProcessing(
            f"after fill may come {', '.join(POSITIONS)}, or a point from 0x0 (top left) to 1x1 (bottom right), as in 0.3x0.7."
        )
    return Decimal(plain(Decimal(point[1]))), Decimal(plain(Decimal(point[2])))


def _pad(name: str, arguments: list[str]) -> Step:
    box = _BOX.fullmatch(arguments[0]) if len(arguments) == 1 else None
    if box is None or not (box[1] and box[2]):
        raise InvalidProcessing("takes a size in pixels, WIDTHxHEIGHT, as in pad:800x600.")
    return Pad(width=_within(int(box[1]), "the width", 1, MAX_SIDE), height=_within(int(box[2]), "the height", 1, MAX_SIDE))


def _crop(name: str, arguments: list[str]) -> Step:
    area = _AREA.fullmatch(arguments[0]) if len(arguments) == 1 else None
    if area is None:
        raise InvalidProcessing("takes an area in pixels, WIDTHxHEIGHT+X+Y, as in crop:400x300+10+20.")
    width, height, x, y = (int(number) for number in area.groups())
    _within(width, "the width", 1, MAX_SIDE)
    _within(height, "the height", 1, MAX_SIDE)
    return Crop(width=width, height=height, x=x, y=y)


def _rotate(name: str, arguments: list[str]) -> Step:
    if arguments not in (["90"], ["180"], ["270"]):
        raise InvalidProcessing("takes 90, 180 or 270 degrees, clockwise, as in rotate:90.")
    return Rotate(degrees=int(arguments[0]))


def _without_arguments(step: Step) -> Parser:
    def parse_step(name: str, arguments: list[str]) -> Step:
        if arguments:
            raise InvalidProcessing("takes no argument.")
        return step

    return parse_step


def _filter(what: str, least: str, most: str, *, default: str | None = None, works_on_gray: bool = False) -> Parser:
    """Returns a parser for a filter of one number, which may be left out if there is a default."""

    def parse_filter(name: str, arguments: list[str]) -> Step:
        given = arguments or ([default] if default else [])
        if len(given) != 1 or not _DECIMAL.fullmatch(given[0]) or not Decimal(least) <= Decimal(given[0]) <= Decimal(most):
            raise InvalidProcessing(f"takes {what} from {least} to {most}, with up to three decimals.")
        return Filter(name=name, amount=Decimal(plain(Decimal(given[0]))), works_on_gray=works_on_gray)

    return parse_filter


STEPS: dict[str, Parser] = {
    "resize": _resize,
    GRAYSCALE: _without_arguments(Filter(name=GRAYSCALE)),
    "rotate": _rotate,
    "flip": _without_arguments(Filter(name="flip", works_on_gray=True)),
    "mirror": _without_arguments(Filter(name="mirror", works_on_gray=True)),
    "blur": _filter("a sigma in pixels", "0.1", "100", works_on_gray=True),
    "sharpen": _filter("an amount", "0.1", "10", default="1"),
    "crop": _crop,
    "pad": _pad,
    TRIM: _filter("a tolerance", "0", "255", default="10"),
}


def _format(arguments: list[str]) -> Format:
    written = [kind for kind in Format if kind.is_written]
    for kind in written:
        if arguments == [kind.label]:
            return kind
    raise InvalidProcessing(f"takes one of {', '.join(kind.label for kind in written)}, as in format:webp.")


def _quality(arguments: list[str]) -> int:
    if len(arguments) != 1 or not _NUMBER.fullmatch(arguments[0]):
        raise InvalidProcessing("takes a number from 1 to 100, as in quality:80.")
    return _within(int(arguments[0]), "the quality", 1, 100)


def _background(arguments: list[str]) -> str:
    if len(arguments) != 1 or not _COLOUR.fullmatch(arguments[0].lower()):
        raise InvalidProcessing("takes a colour as RRGGBB, as in background:ffffff.")
    return arguments[0].lower()


def _within(number: int, what: str, least: int, most: int) -> int:
    if not least <= number <= most:
        raise InvalidProcessing(f"{what} must be from {least} to {most}.")
    return number


def parse(text: str | None) -> Processing:
    """Parses a processing. An empty text or None means the default. Raises InvalidProcessing, which names the wrong step."""
    text = text or DEFAULT
    if len(text) > MAX_TEXT:
        raise InvalidProcessing(f"The processing may have {MAX_TEXT} characters.")
    parts = text.split("|")
    if len(parts) > MAX_STEPS:
        raise InvalidProcessing(f"The processing may have {MAX_STEPS} steps.")
    found = Processing()
    for number, part in enumerate(parts, 1):
        try:
            found = _with_step(found, part)
        except InvalidProcessing as error:
            raise InvalidProcessing(f"{_shown(part) or f'step {number}'}: {error.detail}") from None
    return found


def _shown(text: str) -> str:
    return "".join(char if char.isprintable() else "?" for char in text[:100])


def _with_step(found: Processing, text: str) -> Processing:
    name, *arguments = text.split(":")
    match name:
        case "format" if found.format:
            raise InvalidProcessing("the format may be given once.")
        case "format":
            return replace(found, format=_format(arguments))
        case "quality" if found.quality:
            raise InvalidProcessing("the quality may be given once.")
        case "quality":
            return replace(found, quality=_quality(arguments))
        case "background" if found.background:
            raise InvalidProcessing("the background may be given once.")
        case "background":
            return replace(found, background=_background(arguments))
        case _ if name in STEPS:
            return replace(found, steps=(*found.steps, STEPS[name](name, arguments)))
        case "":
            raise InvalidProcessing("is empty; steps are parted by one | each.")
        case _:
            raise InvalidProcessing(f"unknown step; the steps are {', '.join((*STEPS, 'background', 'format', 'quality'))}.")


def resolve(text: str | None, presets: Mapping[str, Processing], *, presets_only: bool) -> Processing:
    """Returns the preset for a text such as `@name`, and parses any other text.

    With `presets_only`, only presets and the default are allowed. Raises InvalidProcessing."""
    names = ", ".join(f"@{name}" for name in presets) or "none"
    if text and text.startswith("@"):
        if text[1:] not in presets:
            raise InvalidProcessing(f"{_shown(text)}: unknown preset; the presets are: {names}.")
        return presets[text[1:]]
    if text and presets_only:
        raise InvalidProcessing(f"{_shown(text)}: only presets are allowed here: {names}.")
    return parse(text)
