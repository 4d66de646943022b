"""What a row of the table measures, and the usual ways to describe one."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from bench.wide.site import Site
from image_processor_client.resources import Image

# The usual sizes.
LIBRARY = 40
CALLS = 5
FILES = 15

Work = Callable[[], object]
# Prepares so many items, and returns the work that is timed.
Plan = Callable[[Site, int], Work]


@dataclass(frozen=True)
class Case:
    """One row.

    `usual`: the number of items at the usual size. `baseline`: the plain way to do the like, without the service.
    """

    name: str
    plan: Plan
    usual: int = CALLS
    item: str = "call"
    baseline: Plan | None = None
    is_for_serve_only: bool = False


def each[Item](items: Callable[[Site, int], Iterable[Item]], call: Callable[[Site, Item], object]) -> Plan:
    """Plans one call for each item."""

    def plan(site: Site, number: int) -> Work:
        prepared = list(items(site, number))
        return lambda: [call(site, item) for item in prepared]

    return plan


def stored(site: Site, number: int) -> list[Image]:
    return site.library[:number]


def repeated(call: Callable[[Site], object]) -> Plan:
    """Plans the same call again and again, beside the library."""
    return each(stored, lambda site, _: call(site))


def over_library(name: str, call: Callable[[Site], object], baseline: Plan | None = None) -> Case:
    """Returns a case of one call that goes through the whole library."""
    return Case(name, each(lambda site, _: stored(site, 1), lambda site, _: call(site)), LIBRARY, "image", baseline)
