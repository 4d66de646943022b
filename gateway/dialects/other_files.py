"""Decides whether a URL asks for one of a source's `files`, or for a picture of it."""

import re

from common.domain.processings.processing import Processing
from common.domain.sources.file_types import VIDEOS, extension_of
from common.domain.sources.source import SourcePath
from common.errors import InvalidParameter, UnsupportedMedia
from common.formats import Format
from gateway.dialects import Original, UrlOptions
from gateway.dialects.imgix.expiry import read_expiry
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.slips import HIDING_SLIPS

_OF_PICTURES = re.compile(
    r"""
      [whq] | dpr | ar | fit | crop | fp-[xyz] | rect | flip | rot | bg | blur | sharp | bri | con
    | sat | px | corner-radius | frame | fm | auto | page | preset | steps | mark | txt | trim | pad | max-[wh]
    | face-(blur|pixel) | video-thumbnail | orient | gam | hue | invert | duotone | monochrome | sepia
    """,
    re.VERBOSE,
)
# Players add parameters of their own to the parts of a stream.
_OF_STREAMS = ("m3u8", "m4s", "ts")
# For a video or a download, `t` is a time, and not imgix's short form of `txt`.
_TIME = re.compile(r"(?<![^&])t=[^&]*", re.IGNORECASE)


def read_file_options(path: SourcePath, query: str) -> UrlOptions | None:
    """Returns the options of a URL below `/s/` if it asks for the file itself.

    Raises InvalidParameter and UnsupportedMedia.
    """
    if not path.source.has_listed_extension(path.path):
        return None
    given = Query(_TIME.sub("", query))
    video_type = VIDEOS.get(extension_of(path.path))
    names_own_format = given.take_if_one_of("fm", [name for name, each in VIDEOS.items() if each == video_type])
    of_pictures = tuple(name for name, value in given.unread.items() if value and _is_of_pictures(name))
    if of_pictures and not names_own_format:
        if path.source.can_rasterize(path.path):
            return None
        if video_type and extension_of(path.path) not in _OF_STREAMS and Format.MP4.is_taken(path.source.opt_ins):
            raise UnsupportedMedia(
                "Only MP4, MOV, WebM and MKV videos have posters. "
                f"Convert this one, or leave out {', '.join(of_pictures)} to get the file."
            )
    return UrlOptions(
        processing=no_picture,
        is_file=True,
        expires_at=read_expiry(given),
        is_attachment="dl" in given.unread,
        filename=given.text("dl") or None,
        ignored=of_pictures,
    )


def _is_of_pictures(name: str) -> bool:
    return name in HIDING_SLIPS or _OF_PICTURES.fullmatch(name) is not None


def no_picture(_: Original) -> Processing:
    """Stands in for the processing of a URL that asks for a file.

    Raises InvalidParameter.
    """
    raise InvalidParameter("url", "sends the file unchanged, so it has no processing")
