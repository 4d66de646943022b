"""Decides whether an origin's refusal of a copy's file, or its empty folder, is an outage.

A refusal such as 403 may mean that the owner has withdrawn the file, or that a firewall blocks this service. A *sample*
of the origin's other files tells which (see common/usecases/detect_firewall.py).
"""

import time
from datetime import datetime, timedelta
from typing import NamedTuple

from common.domain.accounts.payer import Party, Payer
from common.domain.images.image import OriginCopy
from common.domain.sources.source import Source, SourcePath
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.coalescer import Coalescer
from common.usecases.detect_firewall import LONGEST_OUTAGE, Sample, longest_lookback, sample_origin

# How long the refusal of other files counts without asking again, or for `max_age` if that is less.
KNOWN_SECONDS = 10

_Lookback = tuple[Source, timedelta]


class _KnownSample(NamedTuple):
    sample: Sample
    until: float


class Firewalls:
    """Takes samples of origins, and briefly remembers those that show a firewall."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports = ports
        self._limits = limits
        self._samples = Coalescer(self._sample)
        self._known: dict[_Lookback, _KnownSample] = {}

    async def is_outage(self, path: SourcePath, copy: OriginCopy, now: datetime) -> bool:
        """Returns whether the origin refuses other files too, and has done so for a day at most.

        That day begins when the origin last showed a file, or when this copy became stale, whichever is later.
        `now` is by the database's clock. Raises Unavailable.
        """
        lookback = longest_lookback(path.source)
        if now - copy.checked_at > lookback:
            lookback = LONGEST_OUTAGE
        key = path.source, lookback
        known = self._known.get(key)
        sample = known.sample if known and time.monotonic() < known.until else await self._samples.run(key)
        return sample.is_firewall(apart_from=[path.path])

    async def may_be_unmounted(self, source: Source, empty_seconds: float) -> bool:
        """Returns whether a folder has been empty for less than a day, so that its drive may come back.

        That day begins when the folder last changed, or when it last showed a file, whichever is later. The first
        tells when its last file was deleted. The second tells when a drive was lost, as a mount point doesn't change
        then. All gateways read the same times, also after a restart. Raises Unavailable.
        """
        if empty_seconds < LONGEST_OUTAGE.total_seconds():
            return True
        async with self._limits.fetches.slot(Payer(source.name, Party.SOURCE)):
            return bool(await self._ports.paths.sample_copies(source.owner, source.key_prefix, LONGEST_OUTAGE, 1))

    async def _sample(self, key: _Lookback) -> Sample:
        source, lookback = key
        async with self._limits.fetches.slot(Payer(source.name, Party.SOURCE)):
            sample = await sample_origin(self._ports.paths, self._ports.origins[source.name], source, lookback)
        # Any other sample would hide pictures if a firewall began in the next seconds.
        if sample.is_firewall():
            self._known[key] = _KnownSample(sample, time.monotonic() + min(KNOWN_SECONDS, source.max_age_seconds))
        return sample
