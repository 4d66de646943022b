"""Parses and signs a source's URLs."""

import hashlib

from common.domain.sources.source import Source
from gateway.dialects import imgproxy, thumbor
from gateway.dialects.url_parser import UrlParser


def source(name="p", **fields):
    return Source(
        **{"name": name, "owner": name, "key_prefix": "", "origin": f"http://localhost/{name}/", "public": True}
        | fields
    )


def parsed(url, *others, **fields):
    parser = UrlParser(
        sources={each.name: each for each in (source(imgix_token="token", **fields), *others)},
        presets={},
        presets_only=False,
        link_keys=(b"key",),
        imgproxy=imgproxy.Config(),
        thumbor=thumbor.Config(None),
        imgproxy_host=None,
        thumbor_host=None,
    )
    return parser.parse(*url.partition("?")[::2])


def md5(text):
    return hashlib.md5(f"token{text}".encode(), usedforsecurity=False).hexdigest()


def signed(path, query):
    return f"/s/p{path}?{query}&s={md5(f'{path}?{query}')}"
