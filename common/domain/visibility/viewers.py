"""Says what a viewer may get of an image.

| who asks                           | gets                                                                   |
|------------------------------------|------------------------------------------------------------------------|
| the owner or an admin              | everything, also the original                                          |
| the holder of a link               | exactly the signed steps, while the image is public                    |
| the holder of a private link       | the same, also outside the image's window                              |
| the holder of a signed URL by path | the same, but what the source and the upload hide stays hidden, unless |
|                                    | the URL lifts that                                                     |
| a stranger, by an unsigned URL     | the same again, and the URL can lift nothing                           |

An image is *public* unless it is in the trash, is a copy of a file that its source refuses, or is outside its window.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum, auto
from typing import NamedTuple, Self

from common.domain.images.image import UPLOAD_FIELDS, Image, Upload
from common.domain.images.window import ALWAYS, Window
from common.domain.sources.source import NO_PICTURE
from common.domain.steps import Hidden, Step, Watermark
from common.domain.visibility.hiding import first_processings_of, hidden_by, hiding_steps
from common.errors import ImageNotFound, NotYetPublic


class Way(Enum):
    """How a viewer asks for a picture."""

    LOGIN = auto()
    PRIVATE_LINK = auto()
    LINK = auto()
    SIGNED_PATH = auto()
    UNSIGNED_PATH = auto()


class Switch(Enum):
    """Where a step that hides pictures by path is written. A signed URL can lift the steps of each place."""

    # In a source's `defaults`: the parameters `steps`, `blur`, `px`, and `face-blur` or `face-pixel`.
    STEPS = auto()
    BLUR = auto()
    PX = auto()
    FACES = auto()
    # In imgproxy's preset `default`.
    PRESET = auto()
    # In the upload's first rendition.
    UPLOAD = auto()


class Viewer(NamedTuple):
    """Somebody who asks for a picture, and what their URL turns off."""

    way: Way
    lifts: frozenset[Switch] = frozenset()


OWNER = Viewer(Way.LOGIN)
PRIVATE_LINK_HOLDER = Viewer(Way.PRIVATE_LINK)
LINK_HOLDER = Viewer(Way.LINK)
STRANGER = Viewer(Way.UNSIGNED_PATH)


class Cover(NamedTuple):
    """A step by which a source hides something in all of its pictures."""

    step: Step
    switch: Switch


class Standing(NamedTuple):
    """All that an image itself says about who may see it.

    Attributes:
        first_processings: The steps of its first rendition, if they hide something. See hiding.py.
        is_refused: It is a source's copy of a hidden file, or of one that was trashed at its path.
    """

    is_trashed: bool = False
    first_processings: tuple[str, ...] = ()
    window: Window = ALWAYS
    is_refused: bool = False

    @classmethod
    def of(cls, upload: Upload, first_processings: tuple[str, ...], *, is_refused: bool = False) -> Self:
        return cls(upload.is_trashed, first_processings, upload.window, is_refused)

    def while_public(self) -> Standing:
        """Returns the standing for the question of what the image hides, whenever it may be seen."""
        return Standing(first_processings=self.first_processings)


@dataclass(frozen=True, slots=True, kw_only=True)
class Viewed(Upload):
    """An upload as those meet it who have no login: with its standing, and without its names and labels."""

    standing: Standing

    @classmethod
    def of(cls, upload: Upload, first_processings: tuple[str, ...], *, is_refused: bool = False) -> Self:
        standing = Standing.of(upload, first_processings, is_refused=is_refused)
        values = {name: getattr(upload, name) for name in UPLOAD_FIELDS}
        return cls(**values | upload.unneeded_for_pictures(), standing=standing)

    @classmethod
    def of_image(cls, image: Image) -> Self:
        return cls.of(image, first_processings_of(image))


class View(NamedTuple):
    """What must stay hidden from a viewer.

    Attributes:
        covers: The source's steps that are in force.
        first_processings: The upload's steps that are in force. Their areas count after the steps before them.
        until: When the image stops being public. No cache may keep its picture beyond that.
    """

    covers: tuple[Cover, ...] = ()
    first_processings: tuple[str, ...] = ()
    until: datetime | None = None

    @property
    def hidden_by_upload(self) -> frozenset[Hidden]:
        """What the upload hides of its own pixels. The faces in its watermarks don't count, as no path draws those."""
        steps = [step for processing in self.first_processings for step in hiding_steps(processing)]
        return hidden_by(step for step in steps if not isinstance(step, Watermark))

    @property
    def hides(self) -> frozenset[Hidden]:
        """What the source and the upload hide together. If that is anything, the file itself must not be sent."""
        return hidden_by(cover.step for cover in self.covers) | self.hidden_by_upload


_WHOLE_PICTURE = View()


def view_of(viewer: Viewer, standing: Standing, covers: Iterable[Cover] = ()) -> View:
    """Returns what must stay hidden from the viewer. `covers` are those of the source whose path is asked for.

    Raises ImageNotFound if the viewer gets nothing now.
    """
    if viewer.way is Way.LOGIN:
        return _WHOLE_PICTURE
    if standing.is_trashed or standing.is_refused:
        raise _missing(viewer)
    if viewer.way is Way.PRIVATE_LINK:
        return _WHOLE_PICTURE
    until = _end_of(standing.window, viewer) if standing.window.has_edges else None
    if viewer.way is Way.LINK:
        return View(until=until)

    lifted = viewer.lifts if viewer.way is Way.SIGNED_PATH else ()
    return View(
        covers=tuple(cover for cover in covers if cover.switch not in lifted),
        first_processings=() if Switch.UPLOAD in lifted else standing.first_processings,
        until=until,
    )


def _end_of(window: Window, viewer: Viewer) -> datetime | None:
    """Returns when a window closes that is open now. Raises ImageNotFound if it isn't."""
    now = datetime.now(UTC)
    edge = window.next_edge(now)
    if window.contains(now):
        return edge
    missing = _missing(viewer)
    raise NotYetPublic(missing.detail, edge) if edge else missing


def _missing(viewer: Viewer) -> ImageNotFound:
    """Returns the error of a picture that has never existed, so that the viewer learns nothing."""
    is_by_path = viewer.way in (Way.SIGNED_PATH, Way.UNSIGNED_PATH)
    return ImageNotFound(NO_PICTURE) if is_by_path else ImageNotFound()
