"""Chooses the steps of the link in an import's report, so that it shows nothing that should be hidden."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from common.domain.delivery.link import parse_link_steps
from common.domain.steps import Hidden
from common.domain.visibility.hiding import EVERYTHING, PARTS, Binding
from common.domain.visibility.uncovering import dropped_step
from common.errors import InvalidProcessing
from image_processor_client import AsyncClient, Image


class NoLink(Exception):
    """The report can't have a link for this image. The text says why, and what to do."""


@dataclass(frozen=True, slots=True)
class LinkChoice:
    """The user's wishes for the links of an import.

    Attributes:
        requested: The canonical steps of --link.
        bindings: What the steps of --link, --processing and --rendition hide. An image that was there already lacks
            those renditions, but its link must not show what the user has asked to hide.
    """

    requested: str
    bindings: Sequence[Binding]

    @classmethod
    async def of(cls, client: AsyncClient, link: str, renditions: Mapping[str, str]) -> Self:
        """Reads the steps of the options."""
        requested = await _canonical(client, link)
        bindings = [Binding(requested, EVERYTHING)]
        for index, steps in enumerate(renditions.values()):
            bindings.append(Binding(await _canonical(client, steps), PARTS if index else EVERYTHING))
        return cls(requested, bindings)

    def rendition_for(self, image: Image) -> str | None:
        """Returns the name of the rendition whose steps the link must have, or None if those of --link will do.

        Raises NoLink.
        """
        size = image["width"], image["height"]
        candidates: dict[str | None, str] = {}
        if self._hides_as_much_as(image):
            candidates[None] = self.requested
        for name, steps in image["hiding_renditions"].items():
            candidates[name] = steps
        if image.get("original_deleted_at"):
            candidates = self._finished_among(candidates, image)
        if not candidates:
            raise NoLink("None of its renditions hides all that the others do. Give it one that does.")

        for candidate, steps in candidates.items():
            if not any(dropped_step(binding, [steps], size) for binding in self.bindings):
                return candidate
        raise NoLink(
            "None of its renditions hides what both the image and the command's steps hide. Give it one that does."
        )

    def _finished_among(self, candidates: Mapping[str | None, str], image: Image) -> dict[str | None, str]:
        """Returns the candidates for an image that can't make new pictures. One with the steps of --link is first."""
        finished = [(name, each["processing"]) for name, each in image["renditions"].items()]
        allowed = [(name, steps) for name, steps in finished if name in candidates or not image["hides"]]
        return dict(sorted(allowed, key=lambda each: each[1] != self.requested))

    def _hides_as_much_as(self, image: Image) -> bool:
        """Whether the steps of --link hide all that the image does."""
        hides = frozenset(map(Hidden, image["hides"]))
        size = image["width"], image["height"]
        return not hides or any(
            dropped_step(Binding(steps, hides), [self.requested], size) is None
            for steps in image["hiding_renditions"].values()
        )


async def _canonical(client: AsyncClient, steps: str) -> str:
    """Returns the canonical form of steps, without `format:auto`."""
    try:
        return parse_link_steps(steps).processing.canonical
    except InvalidProcessing:  # Only the service knows its presets and plugins.
        return await client.check(steps)
