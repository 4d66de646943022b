"""Finds the settings that let visitors see a protected source's content without its protections.

The operator may want them.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from common.domain.sources.file_types import VIDEOS
from common.domain.sources.source import Source


class Gap(NamedTuple):
    detail: str
    advice: str


def protection_gaps(sources: Collection[Source]) -> Iterator[Gap]:
    """Yields the warnings for the start and for `doctor`."""
    for source in (each for each in sources if each.is_protected and each.origin):
        if sent := sorted(source.files & {"pdf", *VIDEOS}):
            yield Gap(
                f"{source.name} sends its {', '.join(sent)} files unchanged, "
                "without the watermark or redaction of its `defaults`",
                "If they need that protection, remove them from `files`.",
            )
        for other in (each for each in sources if each.public and each.defaults != source.defaults):
            if other.origin == source.origin or other.protected_twin == source.name:
                yield Gap(
                    f"{source.name} has the same origin as the public source {other.name}, "
                    f"so /s/{other.name}/ can show its pictures without their watermark or redaction",
                    f"Remove {other.name}, make it private, or give it the same `defaults`.",
                )
