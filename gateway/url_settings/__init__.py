"""Turns the settings for sources and dialects into what the gateway serves URLs with.

The settings can't read a dialect, so they leave a source's `defaults` and imgproxy's presets unchecked.
`check_url_settings` and `served_sources` check those. Commands use this package too, so it imports no FastAPI.
"""

from collections.abc import Iterable

from common.config.settings import Settings
from common.domain.sources.source import Source
from gateway.dialects import thumbor
from gateway.dialects.url_parser import UrlParser
from gateway.url_settings.imgproxy_config import imgproxy_config
from gateway.url_settings.sources import check_url_settings, served_sources, unserved_sources

__all__ = ["build_url_parser", "check_url_settings", "served_sources", "unserved_sources"]


def build_url_parser(settings: Settings, sources: Iterable[Source] | None = None) -> UrlParser:
    """Returns the parser of the URLs that show pictures by path.

    A gateway passes the `sources` that its ports have from `served_sources`. Sources compare by identity, so it must
    not have a second set. Raises WrongConfiguration.
    """
    if sources is None:
        sources = served_sources(settings).values()
    return UrlParser(
        sources={source.name: source for source in sources},
        presets=settings.named_processings,
        # If it bound only imgproxy's URLs, a visitor could get the whole picture in another dialect.
        presets_only=settings.presets_only or settings.imgproxy_only_presets,
        link_keys=settings.signing_keys,
        imgproxy=imgproxy_config(settings),
        thumbor=_thumbor_config(settings),
        imgproxy_host=settings.imgproxy_host,
        thumbor_host=settings.thumbor_host,
        cloudinary_host=settings.cloudinary_host,
    )


def _thumbor_config(settings: Settings) -> thumbor.Config:
    key = settings.thumbor_security_key
    return thumbor.Config(key=key.get_secret_value().encode() if key else None, auto_webp=settings.thumbor_auto_webp)
