"""What a rendition hides, and what that means for the image's other pictures.

A hiding step *binds* other pictures if they must hide the same. Areas and faces always do. Detail binds only in an
image's first rendition, because a blurred further rendition is usually a placeholder.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from common.domain.images.image import Image
from common.domain.images.page_names import for_all_pages, page_in, pages_beside_first
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import parse
from common.domain.steps import Hidden, Step
from common.errors import InvalidProcessing

EVERYTHING = frozenset(Hidden)
PARTS = frozenset({Hidden.AREA, Hidden.FACES})


class Binding(NamedTuple):
    """A canonical processing, and those of the things that it hides which other pictures must hide too."""

    processing: str
    hides: frozenset[Hidden]


@lru_cache(maxsize=1024)
def hiding_steps(processing: str) -> tuple[Step, ...]:
    """Returns the steps of a canonical processing that hide something.

    Each step is read alone, so a plugin's step that is no longer valid doesn't keep the others from counting.
    """
    steps: list[Step] = []
    for text in processing.split("|"):
        with suppress(InvalidProcessing):
            steps += parse(text).steps
    return tuple(step for step in steps if step.hides)


def hidden_by(steps: Iterable[Step]) -> frozenset[Hidden]:
    """Returns what these steps hide together."""
    return frozenset(step.hides for step in steps if step.hides)


def in_order(hidden: frozenset[Hidden]) -> list[Hidden]:
    """Returns the words in the order in which the API lists them."""
    return [each for each in Hidden if each in hidden]


def processings_of(rendition: Rendition) -> list[str]:
    """Returns the steps that a remake is about to give the rendition, if they are new, and then its present steps."""
    if rendition.remake and rendition.awaits_new_steps:
        return [rendition.remake.processing, rendition.processing]
    return [rendition.processing]


def rendition_hides(rendition: Rendition) -> frozenset[Hidden]:
    """Returns what the rendition hides, also while it is queued, has failed or waits for new steps."""
    return hidden_by(step for processing in processings_of(rendition) for step in hiding_steps(processing))


def first_processings(content: Iterable[str], names: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the steps of an image's first rendition, as far as they hide something.

    `content` are the `processings_of` the rendition that the upload asked for first, and empty if it asked for none.
    The first of the `names` counts too, because a PUT may have pointed it at another rendition.
    """
    processings = list(content)
    if processings and names:
        processings.append(next(iter(names.values())))
    return tuple(each for each in dict.fromkeys(processings) if hiding_steps(each))


def first_processings_of(image: Image) -> tuple[str, ...]:
    """Does what `first_processings` does, for an image."""
    return first_processings(processings_of(image.first) if image.first else (), image.names)


def binding_names(names: Mapping[str, str], *, has_content: bool) -> Mapping[str, str]:
    """Returns the names whose areas and faces bind an image's path, besides its first rendition.

    Those are the pages that share a name with the first rendition. In an image without one, they are all names.
    """
    return pages_beside_first(names) if has_content else names


def path_bindings(
    content: Sequence[str], names: Mapping[str, str], awaited: Iterable[tuple[str, str]]
) -> tuple[Binding, ...]:
    """Returns what every picture at an image's path must hide, on every page.

    That is all that its first rendition hides, and the areas and faces of its `binding_names`.

    Args:
        content: As for `first_processings`.
        awaited: Each name that waits for a remake, with the steps that it is about to get.
    """
    binding = binding_names(names, has_content=bool(content))
    awaited_steps = [steps for name, steps in awaited if not content or name in binding]
    counted = dict.fromkeys([*binding.values(), *awaited_steps], PARTS)
    first = dict.fromkeys(first_processings(content, names), EVERYTHING)
    return _bindings(first | counted | first)  # the first rendition comes first, and all that it hides counts


def path_bindings_of(image: Image) -> tuple[Binding, ...]:
    """Does what `path_bindings` does, for an image."""
    content = processings_of(image.first) if image.first else []
    awaited = [(name, steps) for name, rendition in image.named().items() for steps in processings_of(rendition)]
    return path_bindings(content, image.names, awaited)


def _bindings(counted: Mapping[str, frozenset[Hidden]]) -> tuple[Binding, ...]:
    """Returns the processings that hide one of the kinds that count for them.

    Later pages with the same steps bind alike, so the first of them stands for all. Callers compare each binding with
    each rendition, which would otherwise take the square of a document's length.
    """
    bindings: dict[tuple[str, frozenset[Hidden]], Binding] = {}
    for text, kinds in counted.items():
        alike = alike_on_later_pages(text)
        if hidden := hidden_by(hiding_steps(alike)) & kinds:
            bindings.setdefault((alike, hidden), Binding(text, hidden))
    return tuple(bindings.values())


def alike_on_later_pages(processing: str) -> str:
    """Returns a text that the same steps share on all pages but the first, whose size alone is known."""
    return for_all_pages(processing) if (page_in(processing) or 1) > 1 else processing


def bindings_of(image: Image) -> list[Binding]:
    """Returns what the image's renditions hide from a picture that the service chooses or adds by itself."""
    counted = {processing: PARTS for rendition in image.renditions for processing in processings_of(rendition)}
    counted |= dict.fromkeys(first_processings_of(image), EVERYTHING)
    return list(_bindings(counted))


def image_hides(image: Image) -> frozenset[Hidden]:
    """Returns all that the image's bindings hide."""
    return frozenset(hidden for binding in bindings_of(image) for hidden in binding.hides)
