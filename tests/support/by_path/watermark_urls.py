"""Sources whose URLs have watermarks."""

from types import SimpleNamespace
from uuid import UUID

from common.domain.sources.source import Source
from common.formats import Format
from gateway.dialects import Original, imgproxy, thumbor
from gateway.dialects.url_parser import UrlParser

PHOTO = Original(Format.JPEG, (1200, 800))
LOGO = SimpleNamespace(id=UUID(int=1), width=200, height=100)
CONFIG = imgproxy.Config(
    watermark_address="http://localhost/own/logo.png", watermark_opacity=0.5, presets=("marked=w:600/wm:1:so",)
)
ADDRESS = "http://localhost/open/a.jpg"


def parser(config=CONFIG, **fields):
    sources = [
        Source(name="open", owner="alice", key_prefix="open/", origin="http://localhost/open/", public=True, **fields),
        Source(name="own", owner="alice", key_prefix="own/", origin="http://localhost/own/", host="own.test"),
        Source(name="bobs", owner="bob", key_prefix="bobs/", origin="http://localhost/bobs/", public=True),
    ]
    return UrlParser(
        sources={source.name: source for source in sources},
        presets={},
        presets_only=False,
        link_keys=(),
        imgproxy=config,
        thumbor=thumbor.Config(),
        imgproxy_host=None,
        thumbor_host=None,
    )
