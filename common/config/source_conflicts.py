"""Checks that the sources don't conflict with each other, or with the service's own hosts.

A source shows the files of its origin (a folder, bucket or web server), and stores them as images whose keys begin
with its key prefix. An alias is another address that stands for the origin.

Each check raises WrongConfiguration for the first conflict that it finds.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from common.config.source_fields import SourceFields
from common.domain.sources.beginnings import Beginnings
from common.domain.sources.source import Source
from common.errors import WrongConfiguration

_LOOPBACK_HOSTS = ("localhost", "127.0.0.1")


@dataclass(frozen=True)
class HostUse:
    """A setting that reserves a host for one purpose, such as "thumbor's URLs"."""

    host: str | None
    purpose: str
    variable: str
    message_prefix: str = ""  # names the source and the field within SOURCES


def check_key_prefixes(sources: Sequence[Source]) -> None:
    """Checks that no two origins store their files under the same keys. The sources would show each other's pictures.

    One key prefix may lie within another if the origins are nested in the same way. For example, `shop/` may come from
    `/srv/shop/`, and `shop/shoes/` from `/srv/shop/shoes/`.
    """
    by_owner_and_prefix = defaultdict[tuple[str, str], list[Source]](list)
    for source in sources:
        by_owner_and_prefix[source.owner, source.key_prefix].append(source)
    key_prefixes = Beginnings(by_owner_and_prefix)

    for outer in sources:
        for subfolder in key_prefixes.rests(outer.owner, outer.key_prefix):
            for inner in by_owner_and_prefix[outer.owner, outer.key_prefix + subfolder]:
                if inner.origin != f"{outer.origin}{subfolder}":
                    raise WrongConfiguration(
                        "SOURCES", f"{inner.name}: key_prefix: overlaps with that of {outer.name}; choose another"
                    )


def check_aliases(sources: Mapping[str, SourceFields]) -> None:
    """Checks that no alias is also another source's alias or origin."""
    names_by_address = defaultdict[str | None, list[str]](list)
    for name, source in sources.items():
        for address in {*source.aliases, source.address}:
            names_by_address[address].append(name)

    for name, source in sources.items():
        for alias in source.aliases:
            others = [other for other in names_by_address[alias] if other != name]
            if others:
                raise WrongConfiguration(
                    "SOURCES", f"{name}: aliases: one of them already means {others[0]}; remove it"
                )


def check_hosts(uses: Iterable[HostUse], sources: Mapping[str, SourceFields], gateway_url: str) -> None:
    """Checks that each host has one purpose, and that no source's origin is at a host that `uses` reserves."""
    api_host = urlsplit(gateway_url).hostname
    reserved_hosts = _reserve_hosts(uses, api_host)
    _check_origins_avoid(reserved_hosts - {api_host, *_LOOPBACK_HOSTS}, sources)


def _reserve_hosts(uses: Iterable[HostUse], api_host: str | None) -> set[str | None]:
    """Returns the API's hosts and the hosts of `uses`. Raises WrongConfiguration if a host has two purposes."""
    api_hosts = _LOOPBACK_HOSTS if api_host in _LOOPBACK_HOSTS else (api_host,)
    purposes = dict.fromkeys(api_hosts, "the API (PUBLIC_URL)")
    for use in uses:
        if not use.host:
            continue
        first_purpose = purposes.setdefault(use.host, use.purpose)
        if first_purpose != use.purpose:
            raise WrongConfiguration(
                use.variable, f"{use.message_prefix}{use.host} already serves {first_purpose}; choose another host"
            )
    return set(purposes)


def _check_origins_avoid(picture_hosts: set[str | None], sources: Mapping[str, SourceFields]) -> None:
    """Refuses an origin at a host where this service shows pictures, because the service would fetch from itself."""
    for name, source in sources.items():
        origin = urlsplit(source.address or "")
        if origin.scheme in ("http", "https") and origin.netloc in picture_hosts:
            raise WrongConfiguration(
                "SOURCES",
                f"{name}: origin: {origin.netloc} is a host of this service, which would ask itself; "
                "name the server that has the files",
            )
