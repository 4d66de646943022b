"""A watermark that a URL asks for, in any dialect: where its picture lies, and the step that draws it.

A dialect does no I/O, so it describes a watermark as a `Mark`, which has only an address. `locate_mark` finds the file
at that address. Once the gateway has that file's image, `with_marks` adds the step that draws the image.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from decimal import Decimal
from uuid import NAMESPACE_URL, uuid5

from common.domain.images.image import KeyedOriginal
from common.domain.sources.source import Source, SourcePath, path_in
from common.domain.sources.source_addresses import locate
from common.domain.steps import Step, Watermark
from common.domain.steps.placement import MAX_MARK_SIDE, Extent, Place, Placement
from common.errors import ImageNotFound, InvalidParameter
from common.formats import Size


@dataclass(frozen=True, slots=True, kw_only=True)
class Mark:
    """A watermark that a URL asks for, or that the settings add.

    Attributes:
        address: A percent-encoded URL, or with `is_path` a path in the picture's source.
        is_from_settings: The settings name this watermark for all pictures, so it may belong to any owner.
        own_size: The size to draw, in fractions of the watermark's image: (0.5, 0) is half of that image's width. A
            side that is 0 is taken from `placement`.
        dpr: Returns the factor for the placement's pixels, dialect_steps the size of the picture's original.
    """

    address: str
    placement: Placement
    opacity: float = 1
    is_path: bool = False
    is_from_settings: bool = False
    own_size: tuple[float, float] = (0, 0)
    dpr: Callable[[Size], float] = field(default=lambda _: 1, compare=False)

    @property
    def placeholder_step(self) -> Watermark:
        """A step that stands for the watermark until its image is known.

        A dialect uses this step to reserve a place for a watermark that doesn't come last. The image id is derived from
        the address, so that `with_marks` can find the step again.
        """
        mark_id = uuid5(NAMESPACE_URL, self.address)
        return Watermark(image_id=mark_id, placement=self.placement, opacity=Decimal(f"{self.opacity:.3f}"))

    def step(self, image: KeyedOriginal | None, dpr: float = 1) -> Watermark:
        """Returns the step that draws this image. Without an image, the step can be checked but not rendered."""
        if image is None:
            return self.placeholder_step
        placement = _scaled_placement(self, (image.width, image.height), dpr)
        return replace(self.placeholder_step, image_id=image.id, placement=placement)


def locate_mark(mark: Mark, source: Source, sources: Collection[Source]) -> SourcePath:
    """Returns the file of a watermark for a picture of `source`. Raises InvalidParameter.

    Only the operator or a signed URL names a watermark, so its file may lie in a private source.
    """
    try:
        if mark.is_path:
            return path_in(source, mark.address)
        found = _locate_address(mark.address, sources)
    except ImageNotFound as error:
        raise InvalidParameter("watermark", "its address isn't under the origin or an alias of any source") from error
    if found.source.owner != source.owner and not mark.is_from_settings:
        raise InvalidParameter("watermark", "its source must have the same `owner` as the picture's source")
    return found


def _locate_address(address: str, sources: Collection[Source]) -> SourcePath:
    """Returns the file at an address, which is on a source's own host, at its origin or under an alias."""
    host, _, path = address.partition("://")[2].partition("/")
    if "?" not in path:
        for source in sources:
            if source.host == host.lower():
                return path_in(source, path)
    return locate(sources, address, is_signed=True)


def with_marks(
    dialect_steps: Sequence[Step], marks: Sequence[tuple[Mark, KeyedOriginal | None]], original_size: Size
) -> list[Step]:
    """Adds a step for each watermark, in the place of its placeholder step or else at the end."""
    steps = [*dialect_steps]
    for mark, image in marks:
        placeholder = mark.placeholder_step
        step = mark.step(image, mark.dpr(original_size))
        if placeholder in steps:
            steps[steps.index(placeholder)] = step
        else:
            steps.append(step)
    return steps


def _scaled_placement(mark: Mark, image_size: Size, dpr: float) -> Placement:
    """Returns the mark's placement with its `own_size` in pixels, and with all pixels multiplied by the `dpr`."""
    placement = mark.placement
    return Placement(
        x=_scaled_place(placement.x, dpr),
        y=_scaled_place(placement.y, dpr),
        width=_scaled_side(placement.width, mark.own_size[0] * image_size[0], dpr),
        height=_scaled_side(placement.height, mark.own_size[1] * image_size[1], dpr),
        down=placement.down,
    )


def _scaled_place(place: Place, dpr: float) -> Place:
    if place.offset.is_percent:
        return place
    return Place(place.align, Extent.pixels(float(place.offset.number) * dpr))


def _scaled_side(side: Extent, own_pixels: float, dpr: float) -> Extent:
    """Returns a side in pixels times the dpr. `own_pixels` overrides `side`. An open side or a percentage stays."""
    if own_pixels:
        pixels = own_pixels
    elif side.number and not side.is_percent:
        pixels = float(side.number)
    else:
        return side
    return Extent.pixels(max(1, min(pixels * dpr, MAX_MARK_SIDE)))
