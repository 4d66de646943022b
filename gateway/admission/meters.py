"""What a limit tells the metrics."""

from collections.abc import Callable

from gateway.admission.clock import call_later

# A shed request counts as demand for this long, which is the usual interval of measurements.
DEMAND_SECONDS = 15.0


class Demand:
    """Counts the requests that wait or were just shed, and passes each new number to `report`."""

    def __init__(self, report: Callable[[int], None]) -> None:
        self._report = report
        self._count = 0

    def add(self, count: int) -> None:
        self._count += count
        self._report(self._count)


class Meter:
    """Calls `on_shed` for each request that gets no slot, and keeps the `demand` up to date."""

    def __init__(self, on_shed: Callable[[], None] = lambda: None, demand: Demand | None = None) -> None:
        self._on_shed = on_shed
        self._demand = demand

    def count_waiting(self, change: int) -> None:
        if self._demand:
            self._demand.add(change)

    def count_shed(self) -> None:
        self._on_shed()
        if self._demand:
            self._demand.add(1)
            call_later(DEMAND_SECONDS, self._demand.add, -1)
