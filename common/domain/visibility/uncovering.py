"""Finds out whether some steps would show what others hide in the same file.

The service never uncovers a picture on its own. So it asks here before it chooses a picture for somebody, and before
it lets one image take the place of another.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from common.domain.images.image import Image
from common.domain.images.page_names import page_in
from common.domain.images.rendition import Rendition
from common.domain.processings.hidden_areas import hidden_areas
from common.domain.processings.hidden_detail import coarseness
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Crop, Hidden, Redact, Resize, Step, Watermark
from common.domain.visibility.hiding import (
    EVERYTHING,
    PARTS,
    Binding,
    alike_on_later_pages,
    bindings_of,
    hidden_by,
    hiding_steps,
    path_bindings_of,
    processings_of,
    rendition_hides,
)
from common.errors import InvalidProcessing
from common.formats import Size


def hiding_renditions(image: Image) -> dict[str, str]:
    """Returns the names that may be offered in place of an uncovered picture, each with the steps that hide it all.

    A rendition may still be waiting for these steps. The result is empty if the image hides nothing, or if none of its
    renditions hides all that the others do.
    """
    bindings = bindings_of(image)
    if not bindings:
        return {}
    size = image.width, image.height
    offered: dict[str, str] = {}
    for name, rendition in image.named().items():
        if rendition.failure:
            continue
        for processing in processings_of(rendition):
            if all(_honours(processing, binding, size) for binding in bindings):
                offered.setdefault(name, processing)
    return offered


def would_uncover(image: Image, processing: str) -> bool:
    """Whether a picture with these canonical steps would show something that the image hides."""
    return not all(_honours(processing, binding, (image.width, image.height)) for binding in bindings_of(image))


def _honours(processing: str, binding: Binding, size: Size) -> bool:
    hides_as_much = binding.hides <= hidden_by(hiding_steps(processing))
    return hides_as_much and dropped_step(binding, [processing], size) is None


def uncovered_by_upload(image: Image, stored: Image) -> Step | None:
    """Returns a hiding step of the stored image that a new upload of the same file would drop, if there is one."""
    size = stored.width, stored.height
    for old, kinds, successors in _successions(image, stored):
        new_processings = [processing for rendition in successors for processing in processings_of(rendition)]
        for processing in processings_of(old):
            if step := dropped_step(Binding(processing, kinds), new_processings, size):
                return step
    return None


def uncovered_at_path(image: Image, stored: Image) -> Step | None:
    """Returns a step that redacts the stored image's path, if any other picture in its place would show that.

    The other picture may be the same photo, saved again. If its size differs, nobody can tell where an area lies in it,
    so the same kind of hiding will do.
    """
    size = stored.width, stored.height
    successors = [binding.processing for binding in path_bindings_of(image)]
    kinds = PARTS
    if (image.width, image.height) != size:
        steps = [step for processing in successors for step in hiding_steps(processing)]
        kinds -= hidden_by(step for step in steps if not isinstance(step, Watermark))
    bindings = [Binding(processing, hides & kinds) for processing, hides in path_bindings_of(stored)]
    return first_dropped_step(bindings, successors, size_at_path(stored))


def size_at_path(image: Image) -> Size | None:
    """Returns the size of all that the image's path shows, or None for several pages, whose sizes may differ."""
    return None if (image.pages or 1) > 1 else (image.width, image.height)


def hides_more_of_same_file(image: Image, former: Image) -> bool:
    """Whether both have the same file, and the image hides something at its path that the former one has shown."""
    if image.sha256 != former.sha256:
        return False
    shown = [binding.processing for binding in path_bindings_of(former)]
    return first_dropped_step(path_bindings_of(image), shown, (image.width, image.height)) is not None


def _successions(image: Image, stored: Image) -> Iterator[tuple[Rendition, frozenset[Hidden], Sequence[Rendition]]]:
    """Yields each stored rendition, what must stay hidden of it, and the new renditions of which one has to do that."""
    asked = image.named()
    distinct = list({alike_on_later_pages(each.processing): each for each in image.renditions}.values())
    for name, old in stored.named().items():
        if name in asked:
            yield old, EVERYTHING, [asked[name]]
        else:
            yield old, PARTS, distinct
    if stored.first is None:
        return

    yield stored.first, EVERYTHING, image.renditions[:1]
    # If nobody could see the uncovered picture so far, a new name must not bring it along.
    if all(map(rendition_hides, stored.renditions)):
        for name in asked.keys() - stored.named().keys():
            yield stored.first, EVERYTHING, [asked[name]]


def first_dropped_step(bindings: Iterable[Binding], processings: Sequence[str], size: Size | None) -> Step | None:
    """Does what `dropped_step` does for many bindings.

    A step is usually kept on its own page. Looking there first saves comparing each page with all others.
    """
    by_page = defaultdict(list)
    for processing in processings:
        by_page[page_in(processing)].append(processing)
    for binding in bindings:
        same_page = by_page[page_in(binding.processing)]
        is_kept_on_page = bool(same_page) and dropped_step(binding, same_page, size) is None
        if not is_kept_on_page and (step := dropped_step(binding, processings, size)):
            return step
    return None


def dropped_step(binding: Binding, processings: Sequence[str], size: Size | None) -> Step | None:
    """Returns a step of the binding that none of these canonical processings keeps. `size` is the original's."""
    bound = [step for step in hiding_steps(binding.processing) if step.hides in binding.hides]
    if not bound or binding.processing in processings:
        return None
    try:
        old = parse(binding.processing, keeps_unknown=True)
        successors = [parse(each, keeps_unknown=True) for each in processings] or [Processing()]
        for index, step in enumerate(old.steps):
            leading_to_step = old.steps[: index + 1]
            if step not in bound:
                continue
            if not any(_keeps(new, leading_to_step, _size_if_known(size, old, new)) for new in successors):
                return step
    except InvalidProcessing:
        return bound[0]  # A plugin has changed, or the steps don't fit the picture. Nobody can tell what they show.
    return None


def _size_if_known(size: Size | None, *processings: Processing) -> Size | None:
    """Returns None for a later page, because only a worker learns its size."""
    return None if any((each.page or 1) > 1 for each in processings) else size


def _keeps(new: Processing, old_steps: Sequence[Step], size: Size | None) -> bool:
    """Whether the processing hides at least what the last of the old steps does, in any style."""
    step = old_steps[-1]
    if isinstance(step, Watermark):
        return all(each.hides for each in new.steps if isinstance(each, Watermark) and each.image_id == step.image_id)
    if step.hides is Hidden.FACES:
        return new.redacts_faces

    old = _framed(old_steps)
    if step.hides is Hidden.AREA and _traced(old, size) == []:
        return True  # The area lies outside the picture, and so has never hidden anything.
    is_kept = _covers_area if step.hides is Hidden.AREA else _is_as_coarse
    own = [_framed(new.steps[: index + 1]) for index, each in enumerate(new.steps) if each.hides is step.hides]
    return any(is_kept(each, old, size) for each in own)


def _framed(steps: Sequence[Step]) -> Processing:
    """Returns the last step, after those of the earlier ones that may move or mix pixels."""
    *earlier, last = steps
    framing = [step for step in earlier if not (step.changes_only_colours or isinstance(step, Redact))]
    return Processing(steps=(*framing, last))


def _covers_area(new: Processing, old: Processing, size: Size | None) -> bool:
    """Whether the area with which `new` ends covers that of `old`."""
    *new_framing, new_step = new.steps
    *old_framing, old_step = old.steps
    if new_framing == old_framing:
        return _covers([new_step], [old_step])
    # A blur or a plugin could carry the secret out of the area before that is hidden.
    if not all(step.keeps_pixels_apart or isinstance(step, Resize) for step in new_framing):
        return False
    return _covers(_traced(new, size), _traced(old, size))


def _traced(processing: Processing, size: Size | None) -> list[Redact] | None:
    return hidden_areas(processing, size) if size else None


def _covers(outer: Sequence[Step] | None, inner: Sequence[Step] | None) -> bool:
    """Whether each list has one area, and the outer one contains the inner one."""
    match outer, inner:
        case [Redact(area=Crop() as large)], [Redact(area=Crop() as small)]:
            covers_width = large.x <= small.x and small.x + small.width <= large.x + large.width
            covers_height = large.y <= small.y and small.y + small.height <= large.y + large.height
            return covers_width and covers_height
    return False


def _is_as_coarse(new: Processing, old: Processing, size: Size | None) -> bool:
    """Whether the filter with which `new` ends is of the same kind as that of `old`, and at least as strong."""
    if new.steps[-1].name != old.steps[-1].name:
        return False
    if size is None:
        return new == old
    return coarseness(new, size) >= coarseness(old, size)
