"""Reads URLs of an SVG or a PDF."""

from common.formats import Format
from gateway.dialects import Original
from tests.support.by_path.watermark_urls import ADDRESS, LOGO, parser

SVG = Original(Format.SVG, (200, 100))


def made(url, original=SVG, using=None):
    path, _, query = url.partition("?")
    whole = {
        "": "/s/open/a.svg",
        "i": f"/imgproxy/_/{path[2:]}/plain/{ADDRESS}",
        "t": f"/thumbor/unsafe/{path[2:]}/{ADDRESS}",
    }
    request = (using or parser(unsigned=frozenset({"trim", "blur"}))).parse(whole[path[:1]], query)
    return request.processing(original, (LOGO,) * len(request.mark_paths))
