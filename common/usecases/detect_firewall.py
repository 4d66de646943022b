"""Tell a file that is gone from an origin that refuses everything, as a firewall or a lost password makes it do.

Both get the same response, so the origin is asked for other files that it has shown lately. The copies' rows say which
those are, so all gateways agree, also after a restart. While the origin shows nothing, no row is renewed. So after a
day no such file is left, and every refusal counts as a file that is gone.
"""

import asyncio
from collections.abc import Collection
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from common.domain.sources.source import Source, path_of_copy
from common.errors import ImageNotFound, OriginFailed
from common.ports.origin import Origin

if TYPE_CHECKING:
    from common.adapters.sql.sources.paths import PathStore

LONGEST_OUTAGE = timedelta(days=1)
# They are chosen at random, so that a deleted album rarely supplies them all.
SAMPLED_FILES = 8


class Sample(NamedTuple):
    """How an origin responds for files that it has shown lately.

    `refused`: the reason for each path that it doesn't show. A file that it reports as missing proves nothing.
    """

    shows_a_file: bool
    refused: dict[str, str]

    def is_firewall(self, apart_from: Collection[str] = ()) -> bool:
        """Returns whether the origin shows none of the files, and refuses one that isn't named in `apart_from`."""
        return not self.shows_a_file and any(path not in apart_from for path in self.refused)


def longest_lookback(source: Source) -> timedelta:
    """Returns how long ago the origin may have shown a file whose copy has been stale for a day at most."""
    return LONGEST_OUTAGE + timedelta(seconds=source.max_age_seconds)


async def sample_origin(paths: PathStore, origin: Origin, source: Source, lookback: timedelta) -> Sample:
    """Asks the origin for some files that it has shown within `lookback`, and reads only their beginnings.

    Raises Unavailable.
    """
    copies = await paths.sample_copies(source.owner, source.key_prefix, lookback, SAMPLED_FILES)
    files = [file.path for copy in copies if (file := path_of_copy([source], copy))]
    refused: dict[str, str] = {}

    async def is_shown(path: str) -> bool:
        try:
            async with origin.open(path):
                return True
        except ImageNotFound:
            return False
        except OriginFailed as error:
            refused[path] = error.reason
            return False

    # The first one usually decides.
    for batch in (files[:1], files[1:]):
        if any(await asyncio.gather(*map(is_shown, batch))):
            return Sample(True, refused)
    return Sample(False, refused)
