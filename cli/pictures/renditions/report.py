"""Counts what a command such as `renditions update` does to many images, and formats its progress and totals."""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from datetime import timedelta

from cli.messages import counted
from common.domain.images.image import Upload
from common.errors import Archived, TryLater, Unreadable, readable_size

RETRY_SECONDS = 2.0
# An outage is mentioned at most once in this time.
OUTAGE_NOTICE_SECONDS = 30
MAX_GROUPS = 50
FAILED_REPLACEMENT = "the image is a failed replacement"
ORIGINAL_DELETED = "the image's original was deleted"


class GroupCounts:
    """Counts pictures and their bytes in groups, such as by their steps or by the cause of their failure.

    A text names each group. To keep the output short, texts beyond the first MAX_GROUPS share the group "others".
    """

    def __init__(self) -> None:
        self.pictures: Counter[str] = Counter()
        self.bytes: Counter[str] = Counter()

    def __len__(self) -> int:
        return self.pictures.total()

    def add(self, text: str, size_bytes: int = 0) -> None:
        group = text if text in self.pictures or len(self.pictures) < MAX_GROUPS else "others"
        self.pictures[group] += 1
        self.bytes[group] += size_bytes


class Report:
    """Counts and prints what a command does to renditions.

    Attributes:
        print_finding: Prints a finding.
        print_progress: Prints progress.
        selected: How many images the filters have matched.
        done: How many pictures were changed.
        unchanged: How many pictures needed no change.
        total: How many pictures there are to do, once that is known.
    """

    def __init__(self, print_finding: Callable[[str], None], print_progress: Callable[[str], None]) -> None:
        self.print_finding = print_finding
        self.print_progress = print_progress
        self.selected = 0
        self.done = 0
        self.unchanged = 0
        self.bytes_before = 0
        self.bytes_after = 0
        self.skipped = GroupCounts()
        self.failed = GroupCounts()
        self.total: int | None = None
        self._started_at = time.monotonic()
        self._next_outage_notice_at = 0.0

    def print_about(self, image: Upload, text: str) -> None:
        """Prints a finding about an image, after the image's id, owner and key."""
        self.print_finding(f"{image.id} (owner {image.owner}, key {image.own_key or '-'}): {text}")

    def add_success(self, bytes_before: int, bytes_after: int) -> None:
        self.done += 1
        self.bytes_before += bytes_before
        self.bytes_after += bytes_after

    def add_failure(self, image: Upload, detail: str, *, cause: str | None = None) -> None:
        """Prints a failure, and counts it under `cause`, or else under its detail."""
        self.failed.add(cause or detail)
        self.print_about(image, f"failed: {detail}")

    async def retry[T](self, call: Callable[[], Awaitable[T]]) -> T:
        """Repeats the call for as long as the database or another service is down, and tells the user of the wait.

        Unreadable and Archived are raised at once. They concern only one file, so waiting would stall all others.
        """
        while True:
            try:
                return await call()
            except Unreadable, Archived:
                raise
            except TryLater as error:
                if time.monotonic() >= self._next_outage_notice_at:
                    self._next_outage_notice_at = time.monotonic() + OUTAGE_NOTICE_SECONDS
                    self.print_progress(f"Waiting for the {error.service}: {error.reason}")
            await asyncio.sleep(RETRY_SECONDS)

    def progress(self) -> str:
        """Returns a line such as `40 of 100 pictures finished, about 0:01:30 left`."""
        ended = self.done + len(self.failed)
        if not self.total or not 0 < ended <= self.total:
            return f"{counted(ended, 'picture')} finished"
        seconds_each = (time.monotonic() - self._started_at) / ended
        left = timedelta(seconds=round(seconds_each * (self.total - ended)))
        return f"{ended:,} of {self.total:,} pictures finished, about {left} left"

    def totals(self, verb: str) -> Iterator[str]:
        """Yields the closing lines. `verb` names the change, as in "updated"."""
        yield (
            f"{self.done:,} {verb}, {self.unchanged:,} unchanged, "
            f"{len(self.skipped):,} skipped, {len(self.failed):,} failed."
        )
        if self.done:
            yield f"They had {readable_size(self.bytes_before)}, and now have {readable_size(self.bytes_after)}."
        yield from self.causes()

    def causes(self) -> Iterator[str]:
        """Yields a line for each reason why pictures were skipped or have failed, the most common first."""
        for outcome, groups in (("skipped", self.skipped), ("failed", self.failed)):
            yield from (f"  {count:,} {outcome}: {cause}" for cause, count in groups.pictures.most_common())
