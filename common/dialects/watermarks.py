"""A watermark that a URL asks for, in any dialect: where its picture lies, and the step that draws it."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from uuid import NAMESPACE_URL, uuid5

from common.domain.image import Upload
from common.domain.processing import Processing, parse
from common.domain.source import Source, SourcePath, path_in
from common.domain.source_addresses import locate
from common.domain.steps import Crop, Margin, Pad, Step, Watermark
from common.domain.steps.placement import MAX_MARK_SIDE, Extent, Place, Placement
from common.errors import ImageNotFound, InvalidParameter
from common.formats import Format, Size


@dataclass(frozen=True, slots=True, kw_only=True)
class Mark:
    """`address`: a percent-encoded URL, or with `is_path` a path in the picture's source.

    `own_size`: a width and a height as fractions of the mark's own, which replace those of the placement; 0 for none.
    `dpr`: returns the factor for the placement's pixels, given the size of the picture's original.
    `is_operators`: the settings name it for all pictures, so it may belong to another owner than they do."""

    address: str
    placement: Placement
    opacity: float = 1
    is_path: bool = False
    is_operators: bool = False
    own_size: tuple[float, float] = (0, 0)
    dpr: Callable[[Size], float] = lambda _: 1

    @property
    def provisional_step(self) -> Watermark:
        """The step until the mark's image is known. A dialect puts it among its steps if the mark doesn't come last."""
        mark_id = uuid5(NAMESPACE_URL, self.address)
        return Watermark(image_id=mark_id, placement=self.placement, opacity=Decimal(f"{self.opacity:.3f}"))


def locate_mark(mark: Mark, source: Source, sources: Collection[Source]) -> SourcePath:
    """Returns the file of a mark for a picture of `source`. Raises InvalidParameter.

    Only the operator or a signed URL names a mark, so it may lie in a private source."""
    host, _, within = mark.address.partition("://")[2].partition("/")
    try:
        if mark.is_path:
            return path_in(source, mark.address)
        served = [path_in(each, within) for each in sources if each.host == host.lower() and "?" not in within]
        found = served[0] if served else locate(sources, mark.address, is_signed=True)
    except ImageNotFound as error:
        raise InvalidParameter("watermark", "its address isn't under the origin or an alias of any source") from error
    if found.source.owner != source.owner and not mark.is_operators:
        raise InvalidParameter("watermark", "its source must have the same `owner` as the picture's source")
    return found


def with_marks(
    processing: Processing, marks: Sequence[tuple[Mark, Upload | None]], original: Size, *, is_trusted: bool
) -> Processing:
    """Returns the processing with a step for each mark and its image. Raises InvalidProcessing if that makes it too long.

    A mark without an image gets its provisional step, which can be checked but not rendered.
    Unless the request `is_trusted`, neither its dpr nor its canvas can move a mark off the picture."""
    steps = [*processing.steps]
    for mark, image in marks:
        step = mark.provisional_step
        if image:
            placement = _scaled(mark, (image.width, image.height), mark.dpr(original) if is_trusted else 1)
            step = replace(step, image_id=image.id, placement=placement)
        if mark.provisional_step in steps:
            steps[steps.index(mark.provisional_step)] = step
        else:
            steps.insert(len(steps) if is_trusted else _before_canvas(steps), step)
    marked = replace(processing, steps=tuple(steps))
    if marks:
        # Workers parse the text, with a format that may be picked later.
        parse(replace(marked, format=Format.AVIF).canonical)
    return marked


def _before_canvas(steps: list[Step]) -> int:
    """Returns the index of the first canvas that no crop follows, or the end."""
    last_crop = max((at for at, step in enumerate(steps) if isinstance(step, Crop)), default=-1)
    return next((at for at, step in enumerate(steps) if at > last_crop and isinstance(step, Pad | Margin)), len(steps))


def _scaled(mark: Mark, size: Size, dpr: float) -> Placement:
    def place(given: Place) -> Place:
        return given if given.offset.is_percent else Place(given.align, Extent.pixels(float(given.offset.number) * dpr))

    def side(given: Extent, own_pixels: float) -> Extent:
        pixels = own_pixels or (0 if given.is_percent else float(given.number))
        return Extent.pixels(max(1, min(pixels * dpr, MAX_MARK_SIDE))) if pixels else given

    x, y, width, height, down = mark.placement
    return Placement(place(x), place(y), side(width, mark.own_size[0] * size[0]), side(height, mark.own_size[1] * size[1]), down)
