"""What an exported image hid, in the form in which an import makes it again."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from common.domain.processings.processing import parse
from common.domain.steps import Redact
from common.domain.visibility.hiding import PARTS, first_processings, hidden_by, hiding_steps
from common.domain.visibility.missed_areas import without_missed_areas
from common.errors import InvalidProcessing
from common.formats import Format, Size
from image_processor_client import Image


@dataclass(frozen=True, slots=True)
class ExportedHiding:
    """The renditions that an imported original needs, each as a name with its steps.

    Attributes:
        first: The first rendition, if it hid something. The upload must ask for it, or the image's path would show all.
        further: The other renditions that hid an area or faces.
        following: For those that followed the focus, their steps with `fill:focus` in place of its point.
        obstacle: Why no upload can hide what the first rendition did, if that is so.
    """

    first: dict[str, str] = field(default_factory=dict)
    further: dict[str, str] = field(default_factory=dict)
    following: dict[str, str] = field(default_factory=dict)
    obstacle: str = ""

    @classmethod
    def of(
        cls, first_name: str | None, first_steps: str, renditions: Mapping[str, str], hides: Mapping[str, list[str]]
    ) -> Self:
        """Takes the fields of a manifest's line."""
        further = {
            name: steps
            for name, steps in renditions.items()
            if name != first_name and PARTS.intersection(hides.get(name, ()))
        }
        if first_name is None:
            return cls(further=further)

        processings = first_processings([first_steps], {first_name: renditions.get(first_name, first_steps)})
        steps = _joined(processings) if processings else ""
        if steps is None or not hidden_by(hiding_steps(steps)).issuperset(hides.get(first_name, ())):
            obstacle = f"Its first rendition {first_name} hid more than one upload can hide here."
            return cls(further=further, obstacle=obstacle)
        return cls(first={first_name: steps} if steps else {}, further=further)

    @classmethod
    def of_stored(cls, image: Image) -> Self:
        """Returns what an export of this image would say."""
        renditions = {name: each["processing"] for name, each in image["renditions"].items()}
        return cls.of(image["rendition"], image["processing"], renditions, hides={})

    @property
    def hides(self) -> bool:
        return bool(self.first or self.further or self.obstacle)

    @property
    def upload_renditions(self) -> dict[str, str]:
        """The renditions that the upload asks for."""
        return {name: self.following.get(name, steps) for name, steps in self.first.items()}

    def with_followers(self, renditions: Mapping[str, str], focus_processings: Mapping[str, str]) -> Self:
        """Notes which renditions followed the focus. One that has got another's steps too stays at its point."""
        needed = self.first | self.further
        following = {
            name: steps
            for name, steps in focus_processings.items()
            if name in needed and needed[name] == renditions.get(name)
        }
        return replace(self, following=following)

    def fitted(self, kind: Format, size: Size) -> Self:
        """Leaves out the areas that lie outside this picture. They have hidden nothing, and an upload refuses them."""

        def fit(renditions: dict[str, str]) -> dict[str, str]:
            return {name: fitted_steps(steps, kind, size) for name, steps in renditions.items()}

        return replace(self, first=fit(self.first), further=fit(self.further), following=fit(self.following))


def _joined(processings: Sequence[str]) -> str | None:
    """Returns the last of these processings, changed so that it hides what all do, or None if that can't be done.

    The others' steps can be put in front only if they redact the untouched original.
    """
    *others, last = processings
    leading = []
    for processing in others:
        texts = [step.canonical for step in hiding_steps(processing) if isinstance(step, Redact)]
        is_only_redaction = len(texts) == len(hiding_steps(processing))
        if not (is_only_redaction and processing.split("|")[: len(texts)] == texts):
            return None
        leading += texts
    return "|".join([*leading, last])


def fitted_steps(steps: str, kind: Format, size: Size) -> str:
    """Returns the canonical steps without the areas that lie outside the picture."""
    try:
        return without_missed_areas(parse(steps, keeps_unknown=True), kind, size).canonical
    except InvalidProcessing:
        return steps  # the service says why it can't make them
