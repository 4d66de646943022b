"""Reads all parameters that say what the picture looks like, and makes one processing of them.

Many steps depend on the original's size and format. So the query is read first, with all errors that it alone can show,
and the steps are made later, when the original is known.

Besides imgix's parameters, a query may name a `preset` of the operator, and *custom* steps in this service's own syntax
(the parameter `steps`).
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from common.domain.processings.focus import at_focus
from common.domain.processings.processing import MAX_STEPS, Processing
from common.domain.steps import Dpi, Hidden, Recolor, Step, Trim
from common.domain.visibility.hiding import hidden_by
from common.errors import InvalidParameter
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.background_removal import background_remover
from gateway.dialects.imgix.colours import read_recolors
from gateway.dialects.imgix.edges import read_edges
from gateway.dialects.imgix.layers import read_marks, read_text_steps
from gateway.dialects.imgix.layout import read_face_zoom, read_layout
from gateway.dialects.imgix.orientation import opposite, read_orientation
from gateway.dialects.imgix.output import Output, read_output
from gateway.dialects.imgix.processings import find_preset, parse_steps
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.redaction import read_redaction
from gateway.dialects.imgix.slips import refuse_hiding_slips
from gateway.dialects.imgix.steps import Layout, steps_for
from gateway.dialects.imgix.unsupported import refuse_unsupported
from gateway.dialects.notes import IgnoredUse, Note
from gateway.dialects.stored_orientation import as_stored, turned_back
from gateway.dialects.watermarks import Mark

# For each fit that never enlarges, the one that does.
_ENLARGING_FITS = {"max": "clip", "min": "crop", "fillmax": "fill"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Picture:
    """The picture that a query asks for, whatever the original is."""

    # These become steps, in this order.
    orientation: int | None  # `orient`, as an EXIF number that replaces the file's
    background_removal: tuple[Step, ...]
    preset: Processing
    layout: Layout
    overlays: tuple[Step, ...]  # a text, and the hiding of faces
    custom: Processing  # the parameter `steps`

    has_preset: bool
    has_custom_steps: bool
    url_hides_area: bool  # the URL's own `steps`, not the source's default ones, redact a fixed area
    marks: tuple[Mark, ...]  # the watermarks
    output: Output
    ignored: tuple[Note, ...]  # supported parameters that have no effect in this query

    def processing_for(self, original: Original) -> Processing:
        """Returns the processing that makes this picture of an original.

        Raises InvalidParameter if it has too many steps.
        """
        # `turned_back` undoes an orientation, so giving it the inverse applies `orient`. The other steps are made for
        # the size and focus that the picture has after that.
        inverse_orientation = opposite(self.orientation or 1)
        steps = self._steps_for(as_stored(replace(original, orientation=inverse_orientation)))
        processing = replace(self.output.for_original(original), steps=steps)
        processing = turned_back(processing, inverse_orientation).with_faces_first()
        self._check_step_limit(processing)

        if self.output.should_be_lossless(processing, original.kind):
            return replace(processing, lossless=True, quality=None)
        return processing

    def _steps_for(self, original: Original) -> tuple[Step, ...]:
        leading = Processing(steps=(*self.background_removal, *self.preset.steps))
        if not self.url_hides_area:
            # The source's default `steps` may hide an area after a preset's crop. Its protections follow that crop.
            leading = at_focus(leading, original.focus, original.kind, original.size)
        layout = self.layout
        if original.kind.is_drawn:
            # A vector is sharp at any size, so it may always be enlarged.
            leading = leading.applied_to(original.kind)
            layout = replace(layout, fit=_ENLARGING_FITS.get(layout.fit, layout.fit))

        size = leading.size_after(original.size)
        # The focus is a point of the original. Any step but the background's removal may have moved it.
        keeps_focus = all(step.removes_background for step in leading.steps)
        # A redacted area has fixed coordinates in the cropped picture. If the crop followed the focus, changing the
        # focus would move the secret out from under the redaction.
        focus = original.focus if keeps_focus and not self.url_hides_area else None
        return (*leading.steps, *steps_for(layout, size, focus), *self.overlays, *self.custom.steps)

    def _check_step_limit(self, processing: Processing) -> None:
        """Refuses a processing that is too long for a worker, and names the parameter that is most likely to blame."""
        advice = f"may make {MAX_STEPS} steps with the other parameters; use fewer"
        has_recolor = any(isinstance(step, Recolor) for step in self.layout.filters)
        if self.overlays or self.custom.steps:
            blamed_parameter = "steps"
        elif self.background_removal or self.preset.steps:
            blamed_parameter = "preset"
        elif self.orientation or processing.keeps_gamut or has_recolor:
            blamed_parameter = "query"
            advice = f"may make {MAX_STEPS} steps; use fewer parameters"
        else:
            return  # The remaining parameters can't reach the limit, so most URLs skip the cost of the check.

        # An automatic format may be added later and counts as a step. AVIF stands in for it.
        text = replace(processing, format=Format.AVIF).canonical
        if len(text) > processing.max_text or text.count("|") >= MAX_STEPS:
            raise InvalidParameter(blamed_parameter, advice)


def read_picture(
    query: Query, presets: Mapping[str, Processing], *, is_signed: bool, has_default_steps: bool
) -> Picture:
    """Takes the picture's parameters out of the query.

    Raises InvalidParameter for the first wrong parameter, in the order in which they are read here.
    """
    # Ignoring a parameter that draws on the picture or hides a part of it could expose something, so such a parameter
    # is refused if it is still unread. The supported ones must therefore be read first.
    marks = read_marks(query)
    overlays = _read_overlays(query)
    background_removal = _read_background_removal(query)
    refuse_hiding_slips(query.unread)
    refuse_unsupported(query.unread)

    ignored: list[Note] = []
    layout = read_layout(query, read_edges(query), read_face_zoom(query), read_recolors(query), ignored)
    ignored += _notes_on_ignored(layout)

    preset_name = query.text("preset")
    preset = find_preset(preset_name, presets)
    custom_text = query.text("steps")
    custom = parse_steps(custom_text)
    _check_trim_conflicts(preset, layout)

    output = read_output(query, layout, preset, custom, is_signed=is_signed)
    return Picture(
        orientation=read_orientation(query),
        background_removal=background_removal,
        preset=preset,
        layout=layout,
        overlays=overlays,
        custom=custom.processing,
        has_preset=bool(preset_name),
        has_custom_steps=bool(custom_text),
        url_hides_area=not has_default_steps and Hidden.AREA in hidden_by(custom.processing.steps),
        marks=marks,
        output=output,
        ignored=(*ignored, *output.ignored),
    )


def _read_overlays(query: Query) -> tuple[Step, ...]:
    """Returns the steps for `txt`, and then for `face-blur` or `face-pixel`."""
    redaction = read_redaction(query)
    texts = read_text_steps(query)
    return (*texts, redaction) if redaction else texts


def _read_background_removal(query: Query) -> tuple[Step, ...]:
    """Reads `bg-remove`. Without a plugin that removes backgrounds, the parameter stays unread and is refused."""
    if "bg-remove" not in query.unread:
        return ()
    remover = background_remover()
    if remover and query.take_if_one_of("bg-remove"):
        return (remover,)
    return ()


def _notes_on_ignored(layout: Layout) -> list[Note]:
    """Returns a note if `fit=facearea` has no effect, because the URL gives neither a ratio nor both sides."""
    ignored: list[Note] = []
    has_shape = layout.ratio or (layout.width and layout.height)
    if layout.face_zoom and not has_shape:
        ignored.append(IgnoredUse("fit", "=facearea", " without a shape"))
    return ignored


def _check_trim_conflicts(preset: Processing, layout: Layout) -> None:
    """Refuses parameters that need the picture's size after a trim, because only the worker learns that size."""
    if layout.edges.trim and not layout.works_after_trim:
        raise InvalidParameter("trim", "can't go with a size that depends on what it leaves; give w and h in pixels")
    if layout.needs_size and any(isinstance(step, Trim | Dpi) for step in preset.steps):
        raise InvalidParameter(
            "preset",
            "trims the picture or has a dpi, so it can't go with parameters that need its size; leave those out",
        )
