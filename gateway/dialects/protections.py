"""Reads a source's protections, and adds them to the steps of a URL in any dialect.

Protections are the steps that an operator puts on all pictures of a source, in its `defaults` or in imgproxy's preset
`default`. There are two kinds:

- Covers are the steps that hide something. common/domain/visibility/viewers.py says for whom they hold.
- Stamps are watermarks and texts. An unsigned URL can't move them off the picture. stamps.py adds them.

The *plain URL* is a picture's URL without parameters, to which only the protections and other defaults apply. No other
URL may show what the plain URL hides. For example, if `defaults` resize a picture and then redact an area, a URL with
another crop must still hide the same part of the original.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from typing import NamedTuple
from urllib.parse import urlencode

from common.domain.images.image import KeyedOriginal
from common.domain.processings.hidden_areas import hidden_areas, hide_the_same
from common.domain.processings.hidden_detail import with_detail_hidden
from common.domain.processings.processing import Processing
from common.domain.sources.source import DefaultPreset, Source
from common.domain.steps import Hidden, Redact, Step, Text, Watermark
from common.domain.visibility.hiding import PARTS, hidden_by
from common.domain.visibility.viewers import Cover, Switch
from common.errors import InvalidParameter, InvalidProcessing, SignatureNeeded
from common.formats import Format
from gateway.dialects import Original, imgix, imgproxy
from gateway.dialects.canonical import canonical
from gateway.dialects.imgix.layers import read_text_steps
from gateway.dialects.imgix.processings import parse_steps
from gateway.dialects.imgix.query import Query, all_parameters
from gateway.dialects.imgix.redaction import read_redaction, turns_off
from gateway.dialects.imgproxy.option_parser import read_options
from gateway.dialects.imgproxy.options import LEAST_BLUR
from gateway.dialects.unsigned_sizes import within_sizes
from gateway.dialects.watermarks import Mark, locate_mark

_FILTER_PARAMETERS = {"blur": Switch.BLUR, "px": Switch.PX}
# Protections are read before any picture is known, so their steps are made for this sample.
_SAMPLE = Original(Format.PNG, (1200, 800))
_OTHER_FRAMING = "another crop or size than that of the source's `defaults`"
_UNTRACEABLE = (
    f"The hidden area can't be found with {_OTHER_FRAMING}, because it follows a trim, "
    "an automatic crop or a plugin's step. "
    "In `defaults`, move that step into `steps` behind the `redact`, and measure the area anew in the original. "
    "Or sign a URL below /s/ with a `redact` of its own. An empty steps= shows the area."
)


class _PlainUrl(NamedTuple):
    """The plain URL's processing for one picture. The two forms differ only in a public source."""

    signed: Processing  # as the operator wrote it
    for_visitors: Processing  # within the bounds that unsigned_sizes.py sets, and not enlarged


@dataclass(frozen=True, slots=True, kw_only=True)
class Protections:
    """The protections of a source's `defaults`, or those of imgproxy's preset `default`."""

    plain_processing: Callable[[Original], Processing]  # returns the processing of the plain URL
    marks: tuple[Mark, ...] = ()  # the watermarks that are named by address
    steps: tuple[Step, ...] = ()  # the protective steps in the parameter `steps`, or in the preset
    faces: Redact | None = None  # from the parameter `face-blur` or `face-pixel`
    texts: tuple[Text, ...] = ()  # from the parameter `txt`
    filters: dict[str, Step] = field(default_factory=dict)  # from the parameters `blur` and `px`, by these names
    is_preset: bool = False  # they come from imgproxy's preset, and not from `defaults`
    enlarges: bool = False  # whether the plain URL may enlarge the picture

    def __bool__(self) -> bool:
        return bool(self.covers) or self.has_stamps

    @property
    def covers(self) -> list[Cover]:
        """The steps that hide something in the picture."""
        switch = Switch.PRESET if self.is_preset else Switch.STEPS
        covers = [Cover(step, _FILTER_PARAMETERS[name]) for name, step in self.filters.items()]
        covers += [Cover(step, switch) for step in self.steps if step.hides and not isinstance(step, Watermark)]
        return [*covers, Cover(self.faces, Switch.FACES)] if self.faces else covers

    @property
    def has_stamps(self) -> bool:
        """Whether the protections draw a watermark or a text."""
        return bool(self.marks or self.texts or any(isinstance(step, Watermark | Text) for step in self.steps))

    def hide(
        self,
        requested: Processing,
        in_force: Sequence[Step],
        original: Original,
        source: Source,
        *,
        has_default_steps: bool,
        is_signed: bool,
    ) -> list[Step]:
        """Returns the requested steps, changed so that they hide the same detail, areas and faces as the plain URL.

        Args:
            in_force: The steps of those `covers` that hold for this URL.
            has_default_steps: Whether the requested steps end with the source's default `steps`.

        Raises:
            SignatureNeeded: The URL is unsigned and reframes a hidden area that can't be traced back to the original.
            InvalidProcessing: A signed URL does so.
        """
        filters, areas, faces = (_hiding(each, in_force) for each in (Hidden.DETAIL, Hidden.AREA, Hidden.FACES))
        if filters or areas:
            plain = self._plain_url(original, source)
        if filters:
            requested = _hide_detail(requested, plain, filters, original)
        if areas:
            served = canonical(self._as_served(plain, filters, original, source), original)
            default_areas = len(areas) if has_default_steps else 0
            requested = _hide_areas(requested, plain, served, original, default_areas, is_signed=is_signed)
        return [*faces, *requested.steps]

    def _plain_url(self, original: Original, source: Source) -> _PlainUrl:
        signed = self.plain_processing(original).applied_to(original.kind)
        for_visitors = within_sizes(signed, original, source.widths) if source.public else signed
        return _PlainUrl(signed, for_visitors)

    def _as_served(self, plain: _PlainUrl, filters: Sequence[Step], original: Original, source: Source) -> Processing:
        """Returns the plain URL's processing at the size that visitors get, which is enlarged if the source says so.

        An area is given in pixels, so the part of the original that it covers depends on this size.
        """
        if not (source.public and self.enlarges):
            return plain.for_visitors
        enlarged = within_sizes(plain.signed, original, source.widths, enlarges=True)
        return _hide_detail(enlarged, plain, filters, original) if filters else canonical(enlarged, original)


def _hiding(hidden: Hidden, steps: Sequence[Step]) -> list[Step]:
    return [step for step in steps if step.hides is hidden]


def _hide_detail(processing: Processing, plain: _PlainUrl, filters: Sequence[Step], original: Original) -> Processing:
    """Returns the processing, changed so that it shows no finer detail than the plain URL shows to visitors."""
    reference = canonical(plain.for_visitors, original)
    steps = with_detail_hidden(canonical(processing, original), reference, filters, original.size)
    return replace(processing, steps=tuple(steps))


def _hide_areas(
    requested: Processing,
    plain: _PlainUrl,
    served: Processing,
    original: Original,
    default_areas: int,
    *,
    is_signed: bool,
) -> Processing:
    """Returns `requested`, changed so that it hides the same parts of the original as the plain URL.

    Args:
        served: The plain URL's processing as visitors get it.
        default_areas: How many of the last areas in `requested` come from the source's default `steps`.
    """
    areas_in_original = hidden_areas(served, original.size)
    if areas_in_original is None:
        # The areas can't be traced back through a trim, an automatic crop or a plugin's step. So the URL has to
        # frame the picture as the plain URL does, whose size depends on whether it is signed.
        reference = canonical(plain.signed, original) if is_signed else served
        _check_same_framing(requested, reference, original, is_signed=is_signed)
        return requested
    if hide_the_same(served, canonical(requested, original), original.size):
        return requested

    # The URL has moved the picture under the default areas, so they are hidden in the original instead.
    return replace(requested, steps=(*areas_in_original, *_without_last_areas(requested.steps, default_areas)))


def _check_same_framing(requested: Processing, reference: Processing, original: Original, *, is_signed: bool) -> None:
    """Raises the errors that `Protections.hide` lists, unless both processings put their areas at the same place."""
    if hide_the_same(reference, canonical(requested, original), original.size):
        return
    if is_signed:
        raise InvalidProcessing(_UNTRACEABLE)
    raise SignatureNeeded([_OTHER_FRAMING])


def _without_last_areas(steps: Sequence[Step], count: int) -> list[Step]:
    """Returns the steps without the last `count` of those that hide an area."""
    area_indexes = [index for index, step in enumerate(steps) if step.hides is Hidden.AREA]
    dropped = area_indexes[-count:] if count else []
    return [step for index, step in enumerate(steps) if index not in dropped]


def all_protections(source: Source) -> tuple[Protections, ...]:
    """Returns the protections of the source's `defaults` and of imgproxy's preset `default`, except empty ones."""
    return _all_protections(source.defaults, source.default_preset)


def is_default_mark(image: KeyedOriginal, sources: Collection[Source]) -> bool:
    """Whether a source's settings name the image's path as their watermark."""
    for source in sources:
        for mark in (mark for protections in all_protections(source) for mark in protections.marks):
            with suppress(InvalidParameter):
                path = locate_mark(mark, source, sources)
                if (path.source.owner, path.key) == (image.owner, image.key):
                    return True
    return False


@cache
def _all_protections(defaults: str, preset: DefaultPreset | None) -> tuple[Protections, ...]:
    of_defaults = protections_of(defaults)
    of_preset = protections_of_preset(preset) if preset else None
    return tuple(each for each in (of_defaults, of_preset) if each)


def covers_of(source: Source) -> list[Cover]:
    """Returns the steps by which the source hides something in its pictures."""
    return [cover for protections in all_protections(source) for cover in protections.covers]


@cache
def protections_of(defaults: str) -> Protections:
    """Returns the protections in a source's `defaults`.

    Raises InvalidParameter.
    """
    plain = imgix.parse(defaults, {})
    parameters = Query(defaults)
    steps = parse_steps(parameters.text("steps")).processing.steps
    return Protections(
        plain_processing=plain.processing,
        marks=plain.marks,
        steps=tuple(step for step in steps if step.hides or isinstance(step, Text | Watermark)),
        enlarges=plain.enlarges,
        faces=read_redaction(parameters),
        texts=read_text_steps(parameters),
        filters={name: step for name in _FILTER_PARAMETERS for step in _steps_of(name, parameters.text(name))},
    )


def _steps_of(name: str, value: str) -> tuple[Step, ...]:
    """Returns the steps that one of imgix's parameters leads to."""
    return imgix.parse(urlencode({name: value}), {}).processing(_SAMPLE).steps


@cache
def protections_of_preset(preset: DefaultPreset) -> Protections | None:
    """Returns the protections in imgproxy's preset `default`, or None if it has none.

    Raises InvalidParameter and InvalidProcessing if a protection can't be applied.
    """
    config = imgproxy.Config(
        presets=preset.presets,
        base_url=preset.base_url,
        watermark_address=preset.watermark_address,
        watermark_opacity=preset.watermark_opacity,
    )
    pipelines = read_options([], config.named_presets).pipelines
    has_watermark = any(each.mark_opacity for each in pipelines)
    redacts = any(each.hidden_areas or each.hides_faces for each in pipelines)
    hides_detail = any(each.blur >= LEAST_BLUR or each.pixelate > 1 for each in pipelines)
    if not (has_watermark or redacts or hides_detail):
        return None
    plain = imgproxy.parse("/plain/any", config)  # a URL without options; its address doesn't matter
    steps = plain.processing(_SAMPLE).steps
    return Protections(
        plain_processing=plain.processing,
        marks=plain.marks,
        # A preset names its watermark by address, so that is among the `marks`.
        steps=tuple(step for step in steps if step.hides or isinstance(step, Text)),
        is_preset=True,
        enlarges=plain.enlarges,
    )


def lifted_by(query: str, source: Source, *, is_description: bool) -> frozenset[Switch]:
    """Returns the places whose hiding steps a signed query turns off or replaces.

    `blur` and `px` are replaced by any value, and a face parameter by 0. An empty `steps` turns off the source's
    `steps`, and what the upload hides. Steps with their own `redact` replace only those of the source. A description
    (JSON about the picture) doesn't run the URL's steps, so that `redact` would hide nothing there.
    """
    parameters = all_parameters(query)
    lifted = {switch for name, switch in _FILTER_PARAMETERS.items() if name in parameters}
    faces = protections_of(source.defaults).faces
    if faces and turns_off(query, faces):
        lifted.add(Switch.FACES)

    steps = parameters.get("steps")
    if steps == "":
        lifted |= {Switch.STEPS, Switch.UPLOAD}
    elif steps and not is_description and _hides_parts(steps):
        lifted.add(Switch.STEPS)
    return frozenset(lifted)


def _hides_parts(steps: str) -> bool:
    own = [step for step in parse_steps(steps).processing.steps if not isinstance(step, Watermark)]
    return not hidden_by(own).isdisjoint(PARTS)
