"""Reads imgix's parameters, which are also ours. docs/reference/parameters.md lists them.

Each `read_…` function of this package takes the parameters that it understands out of the query. Of those that are
left, one that would draw on the picture or hide a part of it is refused, and the others are ignored.
"""

from collections.abc import Collection, Mapping

from common.domain.processings.processing import Processing
from gateway.dialects import UrlOptions
from gateway.dialects.imgix.description import read_description
from gateway.dialects.imgix.expiry import read_expiry
from gateway.dialects.imgix.picture import read_picture
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.rights import rights_of
from gateway.dialects.imgix.slips import find_slips
from gateway.dialects.imgix.unsupported import ignored_among


def parse(
    query_string: str, presets: Mapping[str, Processing], *, defaults: str = "", unsigned: Collection[str] | None = None
) -> UrlOptions:
    """Returns what a URL's query asks for.

    Args:
        query_string: As it was sent, without the signature.
        presets: The operator's processings, by name.
        defaults: The source's default parameters, as a query.
        unsigned: What the source allows without a signature. None if the URL is signed.

    Raises:
        InvalidParameter: A parameter is wrong or unsupported.
    """
    is_signed = unsigned is None
    query = Query(query_string)
    without_defaults = dict(query.unread)
    query.add_defaults(defaults, is_signed=is_signed)
    crop = query.unread.get("crop", "")

    description = read_description(query)
    has_default_steps = "steps" not in without_defaults
    picture = read_picture(query, presets, is_signed=is_signed, has_default_steps=has_default_steps)
    rights = rights_of(picture)
    expires_at = read_expiry(query)
    is_attachment = "dl" in query.unread
    filename = query.text("dl") or None

    return UrlOptions(
        processing=picture.processing_for,
        marks=picture.marks,
        auto_formats=picture.output.auto_formats,
        look=picture.output.look,
        optimizations=picture.output.optimizations,
        page=picture.output.page,
        as_stored=picture.orientation is not None,
        enlarges=picture.layout.enlarges,
        may_send_svg=True,
        description=description,
        rights=rights,
        expires_at=expires_at,
        is_attachment=is_attachment,
        filename=filename,
        has_default_steps=has_default_steps,
        ignored=(*ignored_among(query.unread), *picture.ignored),
        slips=find_slips(without_defaults, picture.layout, crop),
    )
