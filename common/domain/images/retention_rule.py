"""The operator's rules for deleting by age, and the day of grace before a stricter one applies."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple, Self
from uuid import UUID

from common.domain.sources.source import Source
from common.domain.wrong_clock import PAUSE, is_far_ahead

CHECK_SETTING = "If that is a mistake, correct the setting and restart the workers before then. Otherwise do nothing."
# Counting stops here, so that it stays quick in a large library.
MAX_COUNTED = 100_000


class Expiring(StrEnum):
    """What a rule deletes."""

    IMAGES = "images"
    ORIGINALS = "originals"

    @property
    def setting(self) -> str:
        return "RETENTION_DAYS" if self is Expiring.IMAGES else "ORIGINAL_RETENTION_DAYS"


class KeyRange(NamedTuple):
    """The image keys of an account that begin with a prefix."""

    owner: str
    prefix: str


class DueAmount(NamedTuple):
    """How many images a rule may delete, up to MAX_COUNTED, and the size of their originals."""

    images: int
    size_bytes: int


class QueuedOriginal(NamedTuple):
    """An original that retention has to look at. `stored_at` is when it was uploaded, or when it came back."""

    image_id: UUID
    version: int
    stored_at: datetime
    is_spared: bool


@dataclass(frozen=True, slots=True)
class RetentionRule:
    """Deletes what is older than `age`, except under the keys in `spared`."""

    expiring: Expiring
    age: timedelta
    spared: frozenset[KeyRange] = frozenset()

    @classmethod
    def of_originals(cls, age: timedelta, sources: Iterable[Source]) -> Self:
        """A source makes new sizes on request, so the uploads that it shows keep their originals."""
        return cls(Expiring.ORIGINALS, age, frozenset(KeyRange(each.owner, each.key_prefix) for each in sources))

    def deletes_more_than(self, other: RetentionRule) -> bool:
        return self.age < other.age or self.spares_less_than(other)

    def spares_less_than(self, other: RetentionRule) -> bool:
        """Whether a source of the other rule has gone, or has other keys now."""
        return not self.spared >= other.spared


@dataclass(frozen=True, slots=True)
class AnnouncedRule:
    """A rule, and when its day of grace began. A typing mistake in the settings can be corrected during that day."""

    rule: RetentionRule
    announced_at: datetime

    @property
    def applies_from(self) -> datetime:
        return self.announced_at + PAUSE

    def pause_reason(self, due: DueAmount) -> str:
        """Describes the day of grace. `due`: what the rule may delete at its end."""
        rule = self.rule
        days = rule.age / timedelta(days=1)
        amount = f"{due.images:,} ({due.size_bytes / 1e6:,.0f} MB)"
        bounded = f"{amount} or more" if due.images >= MAX_COUNTED else f"up to {amount}"
        return (
            f"{rule.expiring.setting}={days:g} is new or deletes more than before, so it deletes nothing until "
            f"{self.applies_from:%Y-%m-%d %H:%M} UTC; {rule.expiring} that are due then: {bounded}"
        )


def announce(rule: RetentionRule, last: AnnouncedRule | None, now: datetime) -> AnnouncedRule:
    """Returns the rule with its day of grace, which begins now unless the last rule deleted at least as much."""
    if last is None or rule.deletes_more_than(last.rule) or is_far_ahead(last.announced_at, now):
        return AnnouncedRule(rule, now)
    return replace(last, rule=rule)
