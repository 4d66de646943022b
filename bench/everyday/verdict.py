"""A scenario's figures, and whether they are clearly worse than another commit's."""

import math
import statistics
from dataclasses import dataclass, replace

from bench.spike.clients import Reply

TOP_PICTURES = 8
# A count of random events varies by about its square root.
COUNT_DEVIATIONS = 1.5
WAIT_FACTOR = 1.3
WAIT_MARGIN_SECONDS = 1.0


@dataclass(frozen=True)
class Figures:
    """The waits include those of failed requests.

    `top_seconds`: the mean wait for a page's top pictures.
    """

    sent: int
    failures: int
    median_seconds: float
    slowest_seconds: float
    pages: int = 0
    whole_pages: int = 0
    top_seconds: float = 0


def of_replies(replies: list[Reply]) -> Figures:
    waits = [each.seconds for each in replies]
    return Figures(len(replies), sum(not each.served for each in replies), statistics.median(waits), max(waits))


def of_pages(pages: list[list[Reply]]) -> Figures:
    return replace(
        of_replies([reply for page in pages for reply in page]),
        pages=len(pages),
        whole_pages=sum(all(reply.served for reply in page) for page in pages),
        top_seconds=statistics.mean(
            max(reply.ended for reply in page[:TOP_PICTURES]) - page[0].began for page in pages
        ),
    )


def clearly_worse(base: Figures, candidate: Figures) -> list[str]:
    """Returns the names of the figures in which the candidate is worse by more than noise."""
    # Refusing requests shortens all waits, and starving a few shortens the median. Neither makes the base better.
    base_refuses = _is_more(base.failures, candidate.failures)
    base_starves = base_refuses or _is_longer(base.slowest_seconds, candidate.slowest_seconds)
    checks = {
        "failures": _is_more(candidate.failures, base.failures),
        "whole pages": candidate.whole_pages < base.whole_pages - 1,
        "top 8": _is_longer(candidate.top_seconds, base.top_seconds) and not base_refuses,
        "median": _is_longer(candidate.median_seconds, base.median_seconds) and not base_starves,
        "slowest": _is_longer(candidate.slowest_seconds, base.slowest_seconds) and not base_refuses,
    }
    return [name for name, is_worse in checks.items() if is_worse]


def _is_more(count: int, other: int) -> bool:
    return count - other > COUNT_DEVIATIONS * math.sqrt(count + other)


def _is_longer(seconds: float, other: float) -> bool:
    return seconds > WAIT_FACTOR * other + WAIT_MARGIN_SECONDS
