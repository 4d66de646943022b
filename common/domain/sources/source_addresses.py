"""Finds the source and the path that a picture's address means, and finds the sources that overlap.

An *address* is how the URLs of imgproxy and thumbor name a picture. It is a percent-encoded URL, or a bare path. With
the origin `https://example.com/media/`, the address `https://example.com/media/a/b.jpg` means the path `a/b.jpg`.

A source's *aliases* are other prefixes that stand for its origin. Its *protections* are the watermarks and hidden areas
that it applies to every picture. Where sources overlap, an address must not get around a signature or a protection.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote, unquote

from common.domain.sources.beginnings import Beginnings
from common.domain.sources.source import NO_PICTURE, Source, SourcePath, normalize_for_matching, path_in
from common.errors import AddressUnknown, ImageNotFound, InvalidLink, InvalidPath
from common.formats import EXTENSIONS

# Splits `https://example.com:8443/a/b.jpg` into `https`, `example.com`, `8443` and `/a/b.jpg`.
_WEB_URL = re.compile(
    r"(?P<scheme>https?)://(?P<host>[^/]*?)(?::(?P<port>[0-9]{1,5}))?(?P<path>/.*)?", re.IGNORECASE | re.DOTALL
)
_EXTENSIONS = tuple(f".{extension}" for extension in EXTENSIONS)
_DEFAULT_PORTS = {"http": "80", "https": "443"}
# Finds the version `3sL4` in the query `versionId=3sL4`, or in the query `3sL4`, which is imgproxy's form. A query of
# digits alone, such as `1700000000`, is no version but a timestamp for cache busting.
_OBJECT_VERSION = re.compile(r"(?:^|&)versionId=(?P<named>[^&]+)|\A(?![0-9]+\Z)(?P<bare>[^=&]+)\Z")


class _Match(NamedTuple):
    """A source, and the rest of an address after that source's origin or alias."""

    source: Source
    rest: str


def locate(sources: Collection[Source], address: str, *, is_signed: bool = False) -> SourcePath:
    """Returns the file that an address means.

    Only a signed address passes its query on to the origin. Otherwise any visitor could choose the parameters of
    the origin's scripts.

    Raises ImageNotFound, and InvalidLink for an object's version without a signature.
    """
    without_query = address.partition("#")[0].partition("?")[0]
    source, rest = _find_source(sources, without_query)
    query = query_of(address)
    version = _object_version(query) if source.is_bucket else None
    if version is not None:
        if not is_signed:
            raise InvalidLink(
                "An object's version needs a signature, because it may show a picture that was deleted.", "address"
            )
        return path_in(source, rest, f"versionId={version}")
    if source.is_web and is_signed:
        return path_in(source, rest, quote(query, safe=punctuation, errors="replace"))
    if is_chosen_by_query(address):
        raise ImageNotFound(
            "The picture's address has a query instead of a file's name. "
            "Only a signed URL passes it on, and only to a web server."
        )
    return path_in(source, rest)


def query_of(address: str) -> str:
    """Returns an address's query, without the question mark."""
    return address.partition("#")[0].partition("?")[2]


def is_chosen_by_query(address: str) -> bool:
    """Whether the query may say which picture is meant, as in `get.php?id=1`.

    A query after a picture's name, as in `cat.jpg?1`, is only there for cache busting.
    """
    return bool(query_of(address)) and not address.partition("?")[0].lower().endswith(_EXTENSIONS)


def private_paths(sources: Collection[Source]) -> dict[str, set[str]]:
    """Returns the value of `Source.private_paths` for each source, by the source's name.

    If a public source has the origin `/media/` and a private source has `/media/staff/`, the public source gets
    `staff/`, and refuses the paths below it. Key prefixes nest in the same way.

    An inner source with protections counts as private, because the outer source wouldn't apply those protections.
    """
    private = [each for each in sources if each.is_protected or not each.public]
    # Key prefixes are grouped by owner. Origins belong to no owner, so they all share the group "".
    origins = Beginnings(("", _containment_key(each.origin)) for each in private if each.origin)
    key_prefixes = Beginnings((each.owner, each.key_prefix) for each in private)

    def private_within(source: Source) -> set[str]:
        paths = {normalize_for_matching(rest) for rest in key_prefixes.rests(source.owner, source.key_prefix)}
        if source.origin:
            paths.update(origins.rests("", _containment_key(source.origin)))
        paths.discard("")  # a source with the very same origin or prefix doesn't lie within this one
        return paths

    return {source.name: private_within(source) if source.public else set() for source in sources}


def protected_twins(sources: Sequence[Source]) -> dict[str, str | None]:
    """Returns each source's `protected_twin`, by the source's name.

    The twin of a source without protections is the first public source that has the same origin and has protections.
    """
    protected: dict[str, str] = {}
    for source in sources:
        if source.origin and source.public and source.is_protected:
            protected.setdefault(comparable_origin(source), source.name)
    return {each.name: None if each.is_protected else protected.get(comparable_origin(each)) for each in sources}


def comparable_origin(source: Source) -> str:
    """Returns a text that is equal for sources with the same origin, with or without TLS.

    The path keeps its case, because `/Media/` and `/media/` may hold different files.
    """
    return unquote(_normalized(source.origin or "")).replace("https://", "http://", 1)


def in_protected_twin(source_path: SourcePath, sources: Mapping[str, Source]) -> SourcePath:
    """Moves a path to its source's protected twin, or returns the path unchanged if the source has no twin.

    This keeps an unsigned address from getting the picture without the twin's protections.

    Raises ImageNotFound if the path lies within a private source.
    """
    twin = source_path.source.protected_twin
    source = sources[twin] if twin else source_path.source
    if source.is_private_path(source_path.path):
        raise InvalidPath(NO_PICTURE)
    return source_path._replace(source=source)


def _object_version(query: str) -> str | None:
    """Returns the percent-encoded version of a bucket's object, if the query names one."""
    found = _OBJECT_VERSION.search(query)
    if found is None:
        return None
    version = unquote(found["named"] or found["bare"])
    return quote(version, safe="", errors="replace")


def _containment_key(origin: str) -> str:
    """Normalizes an origin so that an inner origin's key starts with the outer origin's key.

    For example, `https://Example.com/Media/` gives `http:example.com/media/`, and `/Media/` gives `file:media/`.
    """
    scheme, _, rest = _normalized(origin).partition("://")
    if not rest:
        return f"file:{normalize_for_matching(origin)}"
    # A web server usually has the same files with and without TLS.
    return f"{scheme.replace('https', 'http')}:{normalize_for_matching(unquote(rest))}"


def _find_source(sources: Collection[Source], address: str) -> _Match:
    """Returns the source of an address without a query. Raises AddressUnknown."""
    stripped = address.removeprefix("local://").removeprefix("file://")
    if "://" in stripped:
        match = _match_origin(sources, [address])
        error_message = "The picture's address isn't under the origin of any source, nor under one of its aliases."
    else:
        # An address without a scheme may be that of any web server or bucket, or else a bare path.
        candidate_urls = [address, stripped, f"https://{stripped}", f"http://{stripped}", f"s3://{stripped}"]
        had_local_scheme = stripped != address
        match = _match_origin(sources, candidate_urls) or _match_bare_path(
            sources, stripped, prefers_folder=had_local_scheme
        )
        error_message = (
            """The picture's address isn't under the origin of any source. For bare paths, give one `aliases: [""]`."""
        )
    if match is None:
        raise AddressUnknown(address, error_message)
    return _innermost(sources, match)


def _match_origin(sources: Collection[Source], candidate_urls: list[str]) -> _Match | None:
    """Returns the source with the longest origin or alias that is a prefix of any of the candidate URLs."""
    prefixes = [(prefix, source) for source in sources for prefix in (source.origin, *source.aliases) if prefix]
    longest_first = sorted(prefixes, key=lambda pair: len(pair[0]), reverse=True)
    for prefix, source in longest_first:
        for address in candidate_urls:
            rest = _rest_after(prefix, address)
            if rest is not None:
                return _Match(source, rest)
    return None


def _match_bare_path(sources: Collection[Source], path: str, *, prefers_folder: bool) -> _Match | None:
    """Chooses the source for a path without an origin, or returns None if the choice isn't clear.

    That is the only source with the empty alias, or else the only folder. `prefers_folder` reverses this order.
    """
    folders = [each for each in sources if each.is_folder]
    with_empty_alias = [each for each in sources if "" in each.aliases]
    groups = (folders, with_empty_alias) if prefers_folder else (with_empty_alias, folders)
    for group in groups:
        if len(group) == 1:
            return _Match(group[0], path.lstrip("/"))
    return None


def _innermost(sources: Collection[Source], match: _Match) -> _Match:
    """Returns the source with the longest origin that contains the matched file.

    Suppose that the alias `cdn/` stands for `/media/`, and another source has the origin `/media/staff/`. Then
    `cdn/staff/a.jpg` belongs to that inner source, whose rules must apply.
    """
    outer_origin = match.source.origin
    if not outer_origin:
        return match
    for source in sorted(sources, key=lambda each: len(each.origin or ""), reverse=True):
        if source.origin and len(source.origin) > len(outer_origin):
            rest = _rest_after(source.origin, outer_origin + match.rest)
            if rest is not None:
                return _Match(source, rest)
    return match


def _rest_after(origin: str, address: str) -> str | None:
    """Returns the rest of the address if it begins with the origin, however either is percent-encoded."""
    origin_segments = _decoded_folders(origin)
    segments = _normalized(address).split("/")
    count = len(origin_segments)
    if len(segments) < count or tuple(map(unquote, segments[:count])) != origin_segments:
        return None
    return "/".join(segments[count:])


@lru_cache(maxsize=1024)
def _decoded_folders(origin: str) -> tuple[str, ...]:
    return tuple(map(unquote, _normalized(origin).split("/")[:-1]))


def _normalized(address: str) -> str:
    """Returns a web address with its scheme and host in lower case, and without a default port."""
    web = _WEB_URL.fullmatch(address)
    if web is None:
        return address
    scheme = web["scheme"].lower()
    host = web["host"].lower()
    if web["port"] not in (None, _DEFAULT_PORTS[scheme]):
        host += f":{web['port']}"
    path = web["path"] or ""
    return f"{scheme}://{host}{path}"
