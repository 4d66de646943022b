"""The loads, each with its aim."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from bench.autoscale.cluster import MIN_WORKERS
from bench.autoscale.verdict import Judge, catches_up, does_not_grow, keeps_up, loses_nothing, stays_level
from bench.spike.clients import random_moments
from tests.support.chaos.proxy import Proxy

RAMP_SECONDS = 300
OUTAGE_BEGINS = 45


@dataclass(frozen=True)
class Scenario:
    """The load and the faults that the autoscaler is tried with.

    `paths` and `uploads`: the second at which each new picture is requested. `outage`: how the proxy before the store
    fails, from OUTAGE_BEGINS to the end.
    """

    judge: Judge
    seconds: int
    render_seconds: int
    paths: Sequence[float] = ()
    uploads: Sequence[float] = ()
    workers: int = MIN_WORKERS
    workers_have_plugin: bool = True
    outage: Callable[[Proxy], None] | None = None

    @property
    def can_finish(self) -> bool:
        return self.workers_have_plugin and self.outage is None


def _even(rate: float, seconds: float, start: float = 0) -> list[float]:
    return [start + number / rate for number in range(round(rate * seconds))]


def _ramp(seconds: float, render_seconds: float) -> list[float]:
    """Returns a load that grows from one worker's capacity to four's, and then stays."""
    moments = []
    now = 0.0
    while now < seconds:
        moments.append(now)
        now += render_seconds / (1 + 3 * min(1, now / RAMP_SECONDS))
    return moments


def _outage(fault: Callable[[Proxy], None]) -> Scenario:
    """A burst leaves jobs waiting when the store fails.

    Two workers are enough for it and the usual load.
    """
    uploads = sorted(_even(0.4, 180) + _even(10, 2, start=OUTAGE_BEGINS - 3))
    return Scenario(does_not_grow, 180, 1, paths=_even(0.4, 180), uploads=uploads, outage=fault)


# They start in this order.
SCENARIOS = {
    "steady": Scenario(stays_level, 900, 3, paths=random_moments(0.6, 900), uploads=random_moments(0.4, 900)),
    "ramp-paths": Scenario(keeps_up, 330, 3, paths=_ramp(330, 3)),
    "jump-paths": Scenario(catches_up, 300, 3, paths=_even(1, 300)),
    "jump-quick-paths": Scenario(catches_up, 300, 1, paths=_even(2.5, 300)),
    "jump-uploads": Scenario(catches_up, 300, 3, uploads=_even(1, 300)),
    "store-frozen": _outage(Proxy.freeze),
    "shrink": Scenario(loses_nothing, 450, 6, paths=_even(1 / 6, 450), uploads=_even(1 / 6, 450, start=3), workers=8),
    "ramp-uploads": Scenario(keeps_up, 330, 3, uploads=_ramp(330, 3)),
    "store-down": _outage(Proxy.cut),
    "delayed": Scenario(does_not_grow, 180, 3, uploads=_even(5, 30), workers_have_plugin=False),
}
