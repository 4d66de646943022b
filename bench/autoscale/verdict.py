"""The record of a scenario, and the aims by which it is judged.

Times are seconds since the load began.
"""

from collections.abc import Callable
from dataclasses import dataclass

MAX_WAIT_SECONDS = 15
GROWTH_SECONDS = 60
THIRD_MINUTE = 120


@dataclass(frozen=True)
class Sample:
    """The state of the cluster at one moment.

    `wanted`: the gauge, if Prometheus knows it. `replicas`: the autoscaler's decision. `jobs`: the unfinished uploads.
    """

    second: float
    wanted: float | None
    replicas: int
    ready: int
    jobs: int
    load_average: float


@dataclass(frozen=True)
class Outcome:
    """The end of a request, or of an upload's job.

    The wait includes the render.
    """

    began: float
    wait_seconds: float
    status: str

    @property
    def is_served(self) -> bool:
        return self.status in ("200", "completed")


@dataclass(frozen=True)
class Record:
    samples: list[Sample]
    outcomes: list[Outcome]
    stopped_in_render: int = 0

    def unserved(self, since: float = 0) -> int:
        return sum(not each.is_served for each in self.outcomes if each.began >= since)

    def longest_wait(self) -> float:
        return max((each.wait_seconds for each in self.outcomes), default=0)

    def first_growth(self) -> float | None:
        return next((each.second for each in self.samples if each.replicas > self.samples[0].replicas), None)


@dataclass(frozen=True)
class Verdict:
    aim: str
    figures: str
    is_met: bool


Judge = Callable[[Record], Verdict]


def keeps_up(record: Record) -> Verdict:
    return Verdict(
        f"all served, within {MAX_WAIT_SECONDS} s",
        f"{record.unserved()} of {len(record.outcomes)} unserved; longest wait {record.longest_wait():.1f} s",
        not record.unserved() and record.longest_wait() <= MAX_WAIT_SECONDS,
    )


def catches_up(record: Record) -> Verdict:
    growth = record.first_growth()
    late = record.unserved(THIRD_MINUTE)
    grew = "never grew" if growth is None else f"grew after {growth:.0f} s"
    return Verdict(
        f"grows within {GROWTH_SECONDS} s; all served after {THIRD_MINUTE} s",
        f"{grew}; {record.unserved() - late} unserved early, {late} late; longest wait {record.longest_wait():.0f} s",
        growth is not None and growth <= GROWTH_SECONDS and not late,
    )


def stays_level(record: Record) -> Verdict:
    replicas = [each.replicas for each in record.samples if each.second >= record.samples[-1].second / 2]
    return Verdict(
        "varies by one at most in the second half",
        f"at least {min(replicas)}, at most {max(replicas)}",
        max(replicas) - min(replicas) <= 1,
    )


def does_not_grow(record: Record) -> Verdict:
    """A run without waiting jobs proves nothing, so it misses the aim."""
    jobs = record.samples[-1].jobs
    wanted = [each.wanted for each in record.samples if each.wanted is not None]
    gauge = f"at most {max(wanted):.1f} wanted" if wanted else "no gauge"
    return Verdict("no growth", f"{jobs} jobs waited; {gauge}", jobs > 0 and record.first_growth() is None)


def loses_nothing(record: Record) -> Verdict:
    """A run in which no busy worker was stopped proves nothing, so it misses the aim."""
    return Verdict(
        "all served",
        f"{record.stopped_in_render} stopped during a render; {record.unserved()} of {len(record.outcomes)} unserved",
        record.stopped_in_render > 0 and not record.unserved(),
    )
