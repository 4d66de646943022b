"""Says what a viewer may get of an image.

| who asks                           | gets                                                                   |
|------------------------------------|------------------------------------------------------------------------|
| the owner or an admin              | everything, also the original                                          |
| the holder of a link               | exactly the signed steps, while the image is public                    |
| the holder of a private link       | the same, also if the image is private or outside its window           |
| the holder of a signed URL by path | the same, but what the source and the upload hide stays hidden, unless |
|                                    | the URL lifts that                                                     |
| a stranger, by an unsigned URL     | the same again, and the URL can lift nothing                           |

An image is *public* unless it is private, is in the trash, has a refused file, is outside its window, or its account
is being erased. shown_copies.py says when a path must ask its origin before it shows a public copy.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum, auto
from typing import NamedTuple, Self

from common.domain.accounts.erasure import ErasingAccounts
from common.domain.images.embedded import Thoroughness
from common.domain.images.image import Image, KeyedOriginal, Upload
from common.domain.images.window import ALWAYS, Window
from common.domain.sources.source import NO_PICTURE
from common.domain.steps import Hidden, Step, Watermark
from common.domain.steps.arguments import Point
from common.domain.visibility.hiding import Binding, hidden_by, hiding_steps, path_bindings_of
from common.errors import ImageNotFound, ImagePrivate, ImageTrashed, NotYetPublic


class Way(Enum):
    """How a viewer asks for a picture."""

    LOGIN = auto()
    # With a login, for a new private link or a preview.
    NEW_LINK = auto()
    # With a login, for a new link that isn't private.
    NEW_PUBLIC_LINK = auto()
    # As the watermark of a picture by path that may be made already.
    KEPT_WATERMARK = auto()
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
    # In the image's own renditions.
    UPLOAD = auto()


class Viewer(NamedTuple):
    """Somebody who asks for a picture, and what their URL turns off."""

    way: Way
    lifts: frozenset[Switch] = frozenset()


OWNER = Viewer(Way.LOGIN)
LINK_MAKER = Viewer(Way.NEW_LINK)
PUBLIC_LINK_MAKER = Viewer(Way.NEW_PUBLIC_LINK)
KEPT_WATERMARK = Viewer(Way.KEPT_WATERMARK)
PRIVATE_LINK_HOLDER = Viewer(Way.PRIVATE_LINK)
LINK_HOLDER = Viewer(Way.LINK)
STRANGER = Viewer(Way.UNSIGNED_PATH)


class Cover(NamedTuple):
    """A step by which a source hides something in all of its pictures."""

    step: Step
    switch: Switch


class Standing(NamedTuple):
    """All that decides who may see an image. No field has a default, so that nobody can forget one.

    Attributes:
        is_refused: Its account has taken its file down. Or it is a source's copy of a hidden file, or of a file that
            its path remembers as closed.
        is_being_erased: Its account is. No row of an image says so: see `during`.
        bindings: What every picture at its path must hide. See `path_bindings` in hiding.py.
    """

    is_trashed: bool
    is_refused: bool
    is_being_erased: bool
    is_private: bool
    window: Window
    bindings: tuple[Binding, ...]

    @classmethod
    def public(cls, bindings: tuple[Binding, ...]) -> Self:
        """Returns the standing for the question of what a picture hides, whenever it may be seen."""
        return cls(
            is_trashed=False,
            is_refused=False,
            is_being_erased=False,
            is_private=False,
            window=ALWAYS,
            bindings=bindings,
        )

    @classmethod
    def of(cls, upload: Upload, bindings: tuple[Binding, ...], *, is_refused: bool) -> Self:
        return cls(
            upload.is_trashed,
            is_refused,
            is_being_erased=False,
            is_private=bool(upload.private),
            window=upload.window,
            bindings=bindings,
        )

    @classmethod
    def for_owner(cls, image: Image) -> Self:
        """Returns the standing for a viewer with a login. No refusal binds that viewer, so none is looked up."""
        return cls.of(image, path_bindings_of(image), is_refused=False)

    @property
    def restricts_path(self) -> bool:
        """Whether the owner has limited when the image's path shows it, or how much of it."""
        return self.is_private or self.window.has_edges or bool(self.bindings)

    def during(self, erasures: ErasingAccounts, owner: str) -> Self:
        """Returns the standing of this owner's image while these accounts are being erased."""
        return self._replace(is_being_erased=True) if owner in erasures else self


@dataclass(frozen=True, slots=True, kw_only=True)
class Viewed(KeyedOriginal):
    """What a request for a picture needs of an image. It is small enough to be cached, as names and labels aren't.

    Attributes:
        focus: The point that a crop keeps.
        is_embedded_read: A worker has read what the file says about itself, so no render needs to.
    """

    focus: Point | None
    is_embedded_read: bool
    standing: Standing

    @classmethod
    def of(cls, upload: Upload, standing: Standing) -> Self:
        return cls(
            id=upload.id,
            owner=upload.owner,
            filename=upload.filename,
            content_type=upload.content_type,
            size_bytes=upload.size_bytes,
            sha256=upload.sha256,
            width=upload.width,
            height=upload.height,
            request_id=upload.request_id,
            frames=upload.frames,
            pages=upload.pages,
            duration=upload.duration,
            traceparent=upload.traceparent,
            copy=upload.copy,
            original_deleted_at=upload.original_deleted_at,
            key_state=upload.key_state,
            focus=upload.focus,
            is_embedded_read=upload.is_read_at_least(Thoroughness.WITHOUT_POSITION),
            standing=standing,
        )

    @classmethod
    def for_owner(cls, image: Image) -> Self:
        return cls.of(image, Standing.for_owner(image))


class View(NamedTuple):
    """What must stay hidden from a viewer.

    Attributes:
        covers: The source's steps that are in force.
        bindings: The image's own steps that are in force. Their areas count after the steps before them.
        until: When the image stops being public. No cache may keep its picture beyond that.
    """

    covers: tuple[Cover, ...] = ()
    bindings: tuple[Binding, ...] = ()
    until: datetime | None = None

    @property
    def hidden_by_upload(self) -> frozenset[Hidden]:
        """What the upload hides of its own pixels. The faces in its watermarks don't count, as no path draws those."""
        steps = [step for each in self.bindings for step in hiding_steps(each.processing) if step.hides in each.hides]
        return hidden_by(step for step in steps if not isinstance(step, Watermark))

    @property
    def hides(self) -> frozenset[Hidden]:
        """What the source and the upload hide together. If that is anything, the file itself must not be sent."""
        return hidden_by(cover.step for cover in self.covers) | self.hidden_by_upload


_WHOLE_PICTURE = View()


def view_of(viewer: Viewer, standing: Standing, covers: Iterable[Cover] = ()) -> View:
    """Returns what must stay hidden from the viewer. `covers` are those of the source whose path is asked for.

    Raises ImageNotFound if the viewer gets nothing now, ImageTrashed for a new link to the trash, and ImagePrivate
    for a new public link to a private image.
    """
    is_new_link = viewer.way in (Way.NEW_LINK, Way.NEW_PUBLIC_LINK)
    if is_new_link and standing.is_trashed:
        raise ImageTrashed
    if viewer.way is Way.NEW_PUBLIC_LINK and standing.is_private:
        raise ImagePrivate
    if is_new_link or viewer.way is Way.LOGIN:
        return _WHOLE_PICTURE
    if standing.is_trashed or standing.is_refused or standing.is_being_erased:
        raise _missing(viewer)
    if viewer.way in (Way.PRIVATE_LINK, Way.KEPT_WATERMARK):
        return _WHOLE_PICTURE
    if standing.is_private:
        raise _missing(viewer)
    until = _end_of(standing.window, viewer) if standing.window.has_edges else None
    if viewer.way is Way.LINK:
        return View(until=until)

    lifted = viewer.lifts if viewer.way is Way.SIGNED_PATH else ()
    return View(
        covers=tuple(cover for cover in covers if cover.switch not in lifted),
        bindings=() if Switch.UPLOAD in lifted else standing.bindings,
        until=until,
    )


def has_lasting_links(upload: Upload) -> bool:
    """Whether the service hands out links to the image that never expire."""
    return not upload.private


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
