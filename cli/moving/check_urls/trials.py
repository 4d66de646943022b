"""Tries a URL under changed settings, so that `check-urls` learns which setting stands in the URL's way.

A *trial* is a URL together with a parser, which holds the settings. Each `with_…` method returns a new trial in which
one thing is changed. The operator's own settings are never changed.
"""

import hmac
import re
from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Self

from cli.moving.check_urls.recognise import SIGNATURE_PARAMETER, SplitUrl
from common.domain.base64url import to_base64url
from common.domain.delivery.link import signature_of
from common.domain.processings.processing import Processing
from common.domain.sources.cloudinary import Cloud
from common.domain.sources.file_types import FILE_TYPES
from common.domain.sources.source import Source
from common.errors import ImageProcessorError
from gateway.dialects.cloudinary.url import signature_segment, split
from gateway.dialects.url_parser import CLOUDINARY, UrlParser

# A public source without restrictions. The sources that trials add are copies of it.
ANY_SOURCE = Source(name="any", owner="", key_prefix="", public=True)
# A trial signs its URL with this key, and has its own copy of the parser accept the key. The gateway never sees it.
_TRIAL_KEY = b"trial"
_ADDRESS_ROOT = re.compile(r"([a-z][a-z0-9+.-]*://)?(?:[^/@]*@)?([^/]*/)", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Trial:
    """A URL's path and query, and the parser whose settings they are tried under."""

    parser: UrlParser
    path: str
    query: str

    @property
    def cloud_name(self) -> str:
        """The name of a Cloudinary URL's cloud. It is empty in the other dialects."""
        if not self.path.startswith(CLOUDINARY):
            return ""
        return self.path.removeprefix(CLOUDINARY).partition("/")[0]

    def with_valid_signature(self, url: SplitUrl) -> Self:
        """Replaces the URL's signature with one that the parser accepts."""
        if url.dialect == "cloudinary":
            return self._signed_for_cloudinary(url)
        if url.dialect == "imgix":
            return self._signed_for_imgix()

        rest = url.rest.encode()
        if url.dialect == "thumbor":
            signature = urlsafe_b64encode(hmac.digest(_TRIAL_KEY, rest, "sha1")).decode()
        else:
            signature = to_base64url(hmac.digest(_TRIAL_KEY, b"/" + rest, "sha256"))
        path = f"/{url.dialect}/{url.endpoint}{signature}/{url.rest}"
        return replace(self, parser=_with_trial_key(self.parser), path=path)

    def with_source_for(self, address: str) -> Self:
        """Adds a public source that covers the address.

        The source's origin is a placeholder, because a trial fetches nothing. Its alias is what matches the address.
        """
        is_web = address.lower().startswith(("http://", "https://")) or "://" not in address
        origin = "https://trial.invalid/" if is_web else "s3://trial.invalid/"
        alias = _alias_for(address)
        owning_source = self.parser.clouds.get(self.cloud_name) or self._first_source()

        source = replace(ANY_SOURCE, owner=owning_source.owner, origin=origin, aliases=(alias,))
        return self._with_source(f"for {alias}", source)

    def with_cloud(self) -> Self:
        """Adds a public source for the cloud of a Cloudinary URL."""
        cloud = Cloud(name=self.cloud_name, api_key="", api_secret=_TRIAL_KEY.decode())
        source = replace(ANY_SOURCE, owner=self._first_source().owner, cloud=cloud)
        return self._with_source("for the cloud", source)

    def with_preset(self, name: str) -> Self:
        """Adds a preset with this name and no steps."""
        presets = {**self.parser.presets, name: Processing()}
        return replace(self, parser=replace(self.parser, presets=presets))

    def with_public_sources(self) -> Self:
        return self._with_changed_sources(lambda source: replace(source, public=True))

    def with_unsigned_steps(self, steps: Iterable[str]) -> Self:
        """Lets every source apply these steps without a signature."""
        allowed = frozenset(steps)
        return self._with_changed_sources(lambda source: replace(source, unsigned=source.unsigned | allowed))

    def with_all_file_types(self) -> Self:
        """Lets every source send files of any known type unchanged, such as documents."""
        return self._with_changed_sources(lambda source: replace(source, files=frozenset(FILE_TYPES)))

    def without_presets_only(self) -> Self:
        return replace(self, parser=replace(self.parser, presets_only=False))

    def _signed_for_cloudinary(self, url: SplitUrl) -> Self:
        """Signs with the cloud's own secret. A URL that is malformed or has an unknown cloud stays as it is."""
        with suppress(ImageProcessorError):
            parts = split(self.path.removeprefix(CLOUDINARY))
            cloud = self.parser.cloud_source(parts).cloud
            if cloud:
                signature = signature_segment(cloud, parts.signed_text)
                return replace(self, path=self.path.replace(url.signature, signature, 1))
        return self

    def _signed_for_imgix(self) -> Self:
        """Replaces the query's `s` with a signature of this service's own kind, which the imgix route accepts too."""
        unsigned_query = SIGNATURE_PARAMETER.sub("", self.query).removeprefix("&")
        signed_text = f"{self.path}?{unsigned_query}" if unsigned_query else self.path
        query = f"{unsigned_query}&s={signature_of(_TRIAL_KEY, signed_text)}".removeprefix("&")
        return replace(self, parser=_with_trial_key(self.parser), query=query)

    def _first_source(self) -> Source:
        return next(iter(self.parser.sources.values()))

    def _with_source(self, name: str, source: Source) -> Self:
        sources = {**self.parser.sources, name: source}
        return replace(self, parser=replace(self.parser, sources=sources))

    def _with_changed_sources(self, change: Callable[[Source], Source]) -> Self:
        sources = {name: change(source) for name, source in self.parser.sources.items()}
        return replace(self, parser=replace(self.parser, sources=sources))


def _alias_for(address: str) -> str:
    """Returns the address up to the slash after its server, or an empty string if it names no server.

    Unlike `address_root`, this keeps a user and password, which an alias must match too.
    """
    if "://" not in address or address.startswith(("local:", "file:")):
        return ""
    scheme_and_server = address.split("/")[:3]
    return "/".join(scheme_and_server) + "/"


def address_root(address: str) -> str:
    """Returns the server, bucket or first folder of an address, without a user and password.

    `https://me:secret@a.example/b/c.jpg` gives `https://a.example/`, and `photos/c.jpg` gives `photos/`.
    """
    found = _ADDRESS_ROOT.match(address)
    if found is None:
        return ""
    scheme, server = found.groups(default="")
    return scheme + server


@lru_cache(maxsize=4)
def _with_trial_key(parser: UrlParser) -> UrlParser:
    """Returns a parser that checks signatures with the trial key.

    The result is cached, because a copy of imgproxy's settings parses all presets again.
    """
    imgproxy = replace(parser.imgproxy, keys=((_TRIAL_KEY, b""),), signature_size=32)
    return replace(parser, link_keys=(_TRIAL_KEY,), imgproxy=imgproxy, thumbor=replace(parser.thumbor, key=_TRIAL_KEY))
