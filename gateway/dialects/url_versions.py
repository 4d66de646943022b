"""Finds the *version* in a picture's URL: a text such as `?v=2`, which its author changes when the original changes."""

import re
from collections.abc import Iterable

from common.domain.sources.source import SourcePath
from common.domain.sources.source_addresses import query_of

_VERSION = re.compile(r"(?:^|&)(?:v|cb)=([^&]+)")  # `v=2` or `cb=2` in a query
_CACHEBUSTER = re.compile(r"/(?:cb|cachebuster)(?::|%3A)([^/]+)")  # `/cb:2` in imgproxy's path


def versions_in_query(query: str) -> list[str]:
    return _VERSION.findall(query)


def version_of_address_url(path: str, query: str, file: SourcePath, address: str, *, is_signed: bool) -> str:
    """Returns the version in a URL of imgproxy or thumbor."""
    versions = [*_CACHEBUSTER.findall(path), version_in_address(file, address)]
    # These signatures don't cover the query. A signed URL's query is ignored, because anybody could have added it.
    if not is_signed:
        versions += versions_in_query(query)
    return join_versions(versions)


def version_in_address(file: SourcePath, address: str) -> str:
    """Returns an address's query, which counts as a version unless the origin gets it."""
    return "" if file.query else query_of(address)


def join_versions(versions: Iterable[str]) -> str:
    return "&".join(version for version in versions if version)
