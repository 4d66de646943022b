"""Reads the URL of a picture by path: which source and path it means, what it asks for, and whether it is signed.

The path's prefix chooses the *dialect*, which is one service's way to write such a URL:

    /s/photos/cat.jpg?w=300                                     imgix's parameters
    /imgproxy/SIGNATURE/w:300/plain/https://example.com/cat.jpg
    /thumbor/SIGNATURE/300x0/example.com/cat.jpg
    /cloudinary/CLOUD/image/upload/w_300/cat.jpg

Each dialect has a `_parse_…` method, which finds the file, checks the signature and reads the options. The rules of the
file's *source* (the bucket, folder or site that holds it) then apply to all dialects alike.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from typing import NamedTuple
from urllib.parse import unquote

from common.domain.processings.processing import Processing
from common.domain.sources.cloudinary import PREFIX as CLOUD_PREFIX
from common.domain.sources.protection_gaps import file_needs_signature
from common.domain.sources.source import NO_PICTURE, PREFIX, Source, SourcePath, path_in
from common.domain.sources.source_addresses import in_protected_twin, locate, query_of
from common.domain.visibility.viewers import Switch
from common.errors import HOW_TO_SIGN, CloudUnknown, ImageNotFound, InvalidLink, InvalidParameter, InvalidPath
from gateway.dialects import CACHED_OPTIONS, UrlOptions, cloudinary, imgix, imgproxy, thumbor
from gateway.dialects.imgix.query import with_plain_separators
from gateway.dialects.imgix.url import WRONG_SIGNATURE, Signing, proxied_address, read_signing
from gateway.dialects.imgproxy.info import INFO
from gateway.dialects.other_files import read_file_options
from gateway.dialects.parsed_request import ParsedRequest
from gateway.dialects.protections import Protections, all_protections, lifted_by, protections_of
from gateway.dialects.unsigned_steps import check_unsigned
from gateway.dialects.url_versions import join_versions, version_in_address, version_of_address_url, versions_in_query
from gateway.dialects.watermarks import Mark, locate_mark

__all__ = ["CLOUDINARY", "IMGPROXY", "PREFIXES", "THUMBOR", "UNSIGNED", "ImgproxyPath", "ParsedRequest", "UrlParser"]

IMGPROXY = "/imgproxy/"
THUMBOR = "/thumbor/"
CLOUDINARY = CLOUD_PREFIX
PREFIXES = PREFIX, IMGPROXY, THUMBOR, CLOUDINARY
# An unsigned URL of imgproxy or thumbor has one of these words in place of a signature.
UNSIGNED = ("unsafe", "insecure", "_")
_MAX_CACHED_QUERY_CHARACTERS = 512


class ImgproxyPath(NamedTuple):
    """The parts of a path below /imgproxy/."""

    is_info: bool  # it asks for a description of the picture
    signature: str
    rest: str  # the options and the address, with the leading slash that the signature covers


@dataclass(frozen=True, kw_only=True, eq=False)
class UrlParser:
    """Parses the URLs of all dialects. Its fields are the settings that decide what a URL means."""

    sources: Mapping[str, Source]
    presets: Mapping[str, Processing]
    presets_only: bool
    link_keys: tuple[bytes, ...]
    imgproxy: imgproxy.Config
    thumbor: thumbor.Config
    imgproxy_host: str | None
    thumbor_host: str | None
    cloudinary_host: str | None = None

    @cached_property
    def clouds(self) -> dict[str, Source]:
        """The sources that speak Cloudinary's API and URLs, by their cloud's name."""
        return {source.cloud.name: source for source in self.sources.values() if source.cloud}

    @cached_property
    def hosts(self) -> dict[str, str]:
        """The host names that serve pictures at their root, each with the prefix that its root stands for."""
        roots = {source.host: f"{PREFIX}{source.name}/" for source in self.sources.values()}
        roots |= {self.imgproxy_host: IMGPROXY, self.thumbor_host: THUMBOR, self.cloudinary_host: CLOUDINARY}
        return {host: prefix for host, prefix in roots.items() if host}

    @cached_property
    def imgproxy_path_pattern(self) -> re.Pattern[str]:
        """Matches the start of a path as imgproxy serves it: its prefix, and a signature or a word of UNSIGNED."""
        characters = (self.imgproxy.signature_size * 4 + 2) // 3  # Base64 without padding
        start = f"/(?:{re.escape(self.imgproxy.path_prefix)})?(?:{INFO})?"
        return re.compile(rf"{start}(?:[A-Za-z0-9_-]{{{characters}}}|{'|'.join(UNSIGNED)})/.")

    @cached_property
    def in_production(self) -> UrlParser:
        """This parser as it would be in production, where trial sources allow unsigned URLs no extra steps."""
        strict = {name: replace(each, unsigned=frozenset()) for name, each in self.sources.items() if each.is_trial}
        return replace(self, sources={**self.sources, **strict})

    def parse(self, path: str, query: str) -> ParsedRequest:
        """Returns the request that a URL makes. A signature is checked before the options are read.

        Args:
            path: As it was sent, from one of PREFIXES on.
            query: As it was sent.

        Raises ImageNotFound, InvalidLink, InvalidParameter, InvalidProcessing and UnsupportedMedia.
        """
        if path.startswith(PREFIX):
            return self._apply_source_rules(self._parse_imgix(path, query))

        # In the other dialects, the query holds at most a version.
        query = with_plain_separators(query)
        if path.startswith(CLOUDINARY):
            return self._apply_rules_in_cloud(self._parse_cloudinary(path, query))
        if path.startswith(IMGPROXY):
            return self._apply_source_rules(self._with_imgproxy_fallback(self._parse_imgproxy(path, query)))
        if path.startswith(THUMBOR):
            return self._apply_source_rules(self._parse_thumbor(path, query))
        raise InvalidPath(NO_PICTURE)

    def _apply_source_rules(self, request: ParsedRequest) -> ParsedRequest:
        """Checks that the source allows a request, and finds the files of the request's watermarks."""
        options = request.options if request.is_signed else self._unsigned_options(request)
        if options.description:
            # The response is JSON or text about the picture, so watermarks, negotiation and downloads don't apply.
            options = replace(options, auto_formats=frozenset(), filename=None, is_attachment=False)
            return replace(request, options=options)
        mark_paths = tuple(locate_mark(mark, request.source, self.sources.values()) for mark in options.marks)
        return replace(request, options=options, mark_paths=mark_paths)

    def _unsigned_options(self, request: ParsedRequest) -> UrlOptions:
        """Checks that a request needs no signature, and returns its options with the source's watermarks."""
        options = request.options
        source = request.source
        _check_public(source)
        if options.is_file:
            if file_needs_signature(source, request.path):
                raise InvalidLink(
                    f"This source has protections, so its unchanged PDFs and videos need a signature. {HOW_TO_SIGN}"
                )
            return options

        check_unsigned(options, source.unsigned, presets_only=self.presets_only)
        protections = all_protections(source)
        if not (protections or self.presets_only):
            return options
        added_marks = [] if options.description else _missing_marks(protections, options.marks)
        # An SVG that is sent as a file would carry no protections, and a visitor could scale it to any size.
        return replace(options, may_send_svg=False, marks=(*options.marks, *added_marks))

    def _parse_imgix(self, path: str, query: str) -> ParsedRequest:
        name, _, subpath = path.removeprefix(PREFIX).partition("/")
        source = self.sources.get(name)
        if source is None:
            raise ImageNotFound("There is no source with this name. Check the name after /s/, and the setting SOURCES.")
        signing = read_signing(source, subpath, query, self.link_keys)
        if not signing.is_signed:
            _check_public(source)

        versions = versions_in_query(signing.query)
        if address := proxied_address(subpath):
            file, is_signed = self._locate_proxied(source, address, signing)
            versions.append(version_in_address(file, address))
        else:
            file = path_in(source, subpath)
            is_signed = signing.is_signed
        options = self._read_query(file, signing.query, is_signed=is_signed)
        request = ParsedRequest(file, options, is_signed, join_versions(versions), has_old_key=signing.has_old_key)
        if is_signed and not options.is_file:
            lifts = lifted_by(signing.query, file.source, is_description=bool(options.description))
            return replace(request, lifts=lifts)
        return request

    def _locate_proxied(self, named_source: Source, address: str, signing: Signing) -> tuple[SourcePath, bool]:
        """Finds the file of a web proxy path, which is a whole address below /s/NAME/ and may lie in any source.

        Returns the file, and whether the URL counts as signed for the file's source.
        """
        sources = self.sources_beginning_with(named_source)
        found = locate(sources, address, is_signed=signing.is_signed)
        if not signing.is_signed or signing.holds_for(found.source):
            return found, signing.is_signed
        # The signature is valid only for the named source. For the file's source, the URL counts as unsigned.
        if not found.source.public:
            raise InvalidLink(
                "The address lies in another source, which isn't public. Give that source the same imgix_token.",
                "other-source",
            )
        return locate(sources, address, is_signed=False), False

    def sources_beginning_with(self, first: Source) -> list[Source]:
        """Returns all sources, with `first` at the front, so that a search for an address prefers it."""
        return [first, *(source for source in self.sources.values() if source is not first)]

    def _read_query(self, file: SourcePath, query: str, *, is_signed: bool) -> UrlOptions:
        if file_options := read_file_options(file, query):
            return file_options
        # Use the `defaults` of the file's source, not of the source that the URL names. In a web proxy path the two may
        # differ, and a visitor could otherwise name a source whose `defaults` weaken the file's watermark.
        if len(query) <= _MAX_CACHED_QUERY_CHARACTERS:
            return _read_parameters_cached(self, file.source, query, is_signed=is_signed)
        return self.read_parameters(file.source, query, is_signed=is_signed)

    def read_parameters(self, source: Source, query: str, *, is_signed: bool) -> UrlOptions:
        """Reads imgix's parameters from a query, together with the source's `defaults`."""
        if is_signed:
            return imgix.parse(query, self.presets, defaults=source.defaults)
        url_options = imgix.parse(query, self.presets, unsigned=source.unsigned)
        if not source.defaults:
            return url_options
        # The `defaults` need no signature, so only the URL's own parameters are checked.
        check_unsigned(url_options, source.unsigned, presets_only=self.presets_only)
        with_defaults = imgix.parse(query, self.presets, defaults=source.defaults, unsigned=source.unsigned)
        rights = url_options.rights._replace(is_preset=with_defaults.rights.is_preset, steps_are_checked=True)
        return replace(with_defaults, rights=rights)

    def _parse_cloudinary(self, path: str, query: str) -> ParsedRequest:
        url = cloudinary.split(path.removeprefix(CLOUDINARY))
        source = self.cloud_source(url)
        if not url.signature:
            _check_public(source)
        elif not (source.cloud and cloudinary.is_signed(source.cloud, url)):
            raise InvalidLink(WRONG_SIGNATURE)
        file = self.cloud_file(url)

        # `image/fetch` may reach a picture in another source, for which this cloud's secret grants no rights. So such a
        # URL counts as unsigned, and the picture keeps its own source's bounds and watermark.
        is_signed = bool(url.signature) and not url.is_fetch
        options = _read_transformations_cached(self, url.without_file, is_signed=is_signed)
        if is_signed:
            _check_layers_in_cloud(source, options.marks)
        versions = [url.version]
        if url.is_fetch:
            options = replace(options, address=url.target)
            versions += [query_of(url.target), *versions_in_query(query)]
        return ParsedRequest(file, options, is_signed, join_versions(versions))

    def read_transformations(self, url: cloudinary.Url, *, is_signed: bool) -> UrlOptions:
        return cloudinary.parse(url, self.presets, is_signed=is_signed)

    def _apply_rules_in_cloud(self, request: ParsedRequest) -> ParsedRequest:
        """Applies the source's rules to a Cloudinary request and to its fallback, which lies in the same source."""
        if not request.options.fallback:
            return self._apply_source_rules(request)
        fallback_file = _path_in_cloud(request.source, request.options.fallback)
        request = self._apply_source_rules(request)
        return replace(request, fallback=replace(request, source_path=fallback_file, version=""))

    def cloud_source(self, url: cloudinary.Url) -> Source:
        """Returns the source that has the URL's cloud. Raises ImageNotFound."""
        source = self.clouds.get(url.cloud)
        if source is None:
            raise CloudUnknown(
                "No source has this cloud name. Check the name in the URL, and the source's `cloudinary_url`."
            )
        return source

    def cloud_file(self, url: cloudinary.Url) -> SourcePath:
        """Returns the file of a Cloudinary URL, without checking the signature. Raises ImageNotFound."""
        source = self.cloud_source(url)
        if not url.is_fetch:
            return _path_in_cloud(source, url.target)
        found = in_protected_twin(locate(self.sources.values(), url.target), self.sources)
        if not found.source.public or found.source.owner != source.owner:
            raise ImageNotFound("image/fetch only reaches an address under a public source that has the same `owner`.")
        return found

    def _parse_imgproxy(self, path: str, query: str) -> ParsedRequest:
        parts = self.split_imgproxy(path)
        is_signed = self.claims_imgproxy_signature(parts)
        if is_signed and not imgproxy.is_valid_signature(self.imgproxy, parts.signature, parts.rest):
            raise InvalidLink(WRONG_SIGNATURE)
        if parts.is_info:
            options = imgproxy.parse_info(parts.rest, self.imgproxy, is_signed=is_signed, may_decrypt=is_signed)
        else:
            options = imgproxy.parse(
                parts.rest, self.imgproxy, is_listed=self.is_listed_file, is_signed=is_signed, may_decrypt=is_signed
            )
        file = self._locate_address(options, is_signed=is_signed)
        version = version_of_address_url(path, query, file, options.address, is_signed=is_signed)
        # The options have begun with the preset `default`. As in imgproxy itself, a signed URL may have overridden it.
        lifts = frozenset() if options.description else frozenset({Switch.PRESET})
        return ParsedRequest(file, options, is_signed, version, lifts=lifts)

    def split_imgproxy(self, path: str) -> ImgproxyPath:
        subpath = path.removeprefix(IMGPROXY).removeprefix(self.imgproxy.path_prefix)
        signature, _, rest = subpath.removeprefix(INFO).partition("/")
        return ImgproxyPath(is_info=subpath.startswith(INFO), signature=signature, rest=f"/{rest}")

    def claims_imgproxy_signature(self, path: ImgproxyPath) -> bool:
        """Whether the path has a signature to check. If no key is set, imgproxy ignores the text in that place."""
        return bool(self.imgproxy.keys) and path.signature not in UNSIGNED

    def _with_imgproxy_fallback(self, request: ParsedRequest) -> ParsedRequest:
        """Adds the request for the fallback picture, under the rules of the fallback's own source."""
        options = request.options
        if not options.fallback:
            return request
        try:
            file = locate(self.sources.values(), options.fallback, is_signed=request.is_signed)
            file = self.in_protected_twin(file, is_signed=request.is_signed)
            fallback = self._apply_source_rules(replace(request, source_path=file, version=""))
        except ImageNotFound, InvalidParameter:
            return replace(request, options=replace(options, ignored=(*options.ignored, "fallback_image_url")))
        return replace(request, fallback=fallback)

    def _parse_thumbor(self, path: str, query: str) -> ParsedRequest:
        signature, _, rest = path.removeprefix(THUMBOR).partition("/")
        is_signed = signature not in UNSIGNED
        if is_signed and not thumbor.is_valid_signature(self.thumbor, unquote(signature), rest):
            raise InvalidLink(WRONG_SIGNATURE)
        options = thumbor.parse(rest, self.thumbor)
        file = self._locate_address(options, is_signed=is_signed)
        version = version_of_address_url(path, query, file, options.address, is_signed=is_signed)
        return ParsedRequest(file, options, is_signed, version)

    def _locate_address(self, options: UrlOptions, *, is_signed: bool) -> SourcePath:
        file = locate(self.sources.values(), options.address, is_signed=is_signed)
        return file if options.is_file else self.in_protected_twin(file, is_signed=is_signed)

    def in_protected_twin(self, found: SourcePath, *, is_signed: bool) -> SourcePath:
        """Returns the same file in its source's protected twin, or `found` if no twin applies.

        A twin is a source with the same origin that has protections. An address could name the file in either source,
        so the twin wins, or a visitor could bypass its protections. A signed URL is exempt from watermarks and texts,
        so it gets the twin only if the twin hides something. Raises ImageNotFound.
        """
        twin_name = found.source.protected_twin
        twin_hides = protections_of(self.sources[twin_name].defaults).covers if twin_name else []
        if is_signed and not twin_hides:
            return found
        return in_protected_twin(found, self.sources)

    def is_listed_file(self, address: str) -> bool:
        """Whether an address has an extension that its source's `files` list, and so may be served unchanged."""
        try:
            found = locate(self.sources.values(), address, is_signed=True)
        except ImageNotFound:
            return False
        return found.source.has_listed_extension(found.path)


_read_parameters_cached = lru_cache(maxsize=CACHED_OPTIONS)(UrlParser.read_parameters)
_read_transformations_cached = lru_cache(maxsize=CACHED_OPTIONS)(UrlParser.read_transformations)


def _missing_marks(protections: Iterable[Protections], present: Iterable[Mark]) -> list[Mark]:
    """Returns the protective watermarks, but not those that imgproxy's presets already draw."""
    addresses = {mark.address for mark in present}
    return [mark for each in protections for mark in each.marks if not (each.is_preset and mark.address in addresses)]


def _check_layers_in_cloud(source: Source, marks: Iterable[Mark]) -> None:
    """Raises InvalidParameter unless each layer (Cloudinary's `l_…` watermark) lies in the cloud's own source."""
    for mark in marks:
        try:
            _path_in_cloud(source, mark.address)
        except ImageNotFound:
            advice = "takes the public id of a picture in this source, as in l_logos:white"
            raise InvalidParameter("l", advice) from None


def _path_in_cloud(source: Source, public_id: str) -> SourcePath:
    """Returns the file with this percent-encoded public id.

    Raises ImageNotFound if the id leads out of the source, or into another one.
    """
    found = path_in(source, public_id)
    if source.cloud and found.path.startswith(source.cloud.foreign_paths):
        raise InvalidPath(NO_PICTURE)
    return found


def _check_public(source: Source) -> None:
    if not source.public:
        raise InvalidLink(f"This source isn't public, so its URLs need a signature. {HOW_TO_SIGN}", "private-source")
