"""What the clients of a chaos run were promised and have seen, and the judgement over it once all is healed.

Every 202 is written to a file before anything is done with it. Nothing here talks to the service: `judge` is given its
rows.

lost    an accepted image without a row, or that a reader was told does not exist
stuck   not final, or still due, by the audit's deadline
wrong   another end than the picture demands, other bytes, a state that is too old, two ends or two images of one upload

The manual allows a status that is up to five seconds old, even of a deleted image. It also allows a failover to undo a
deletion that readers have seen, if no DELETE has succeeded.
"""

import json
import math
import time
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from common.ports.status_cache import CACHED_SECONDS
from tests.support.chaos.samples import Sample

FINAL = ("completed", "failed")


class Failovers:
    """Knows when the database's last failover ended, by time.monotonic()."""

    def __init__(self) -> None:
        self.ended_at = -math.inf

    @contextmanager
    def one(self) -> Iterator[None]:
        self.ended_at = math.inf
        yield
        self.ended_at = time.monotonic()


@dataclass(slots=True, kw_only=True)
class Accepted:
    """One image, as its clients know it.

    `version` is the newest that any of them has seen. `first_seen`: when each version was, by time.monotonic().
    `further`: the processings of the further renditions that were accepted. `gone_at`: when a client learned that it is
    deleted for good. `hidden_at`: when a reader first got a 404 for a deletion that a failover may still undo.
    """

    image_id: str
    filename: str
    sample: Sample
    failovers: Failovers
    version: int = 0
    first_seen: dict[int, float] = field(default_factory=dict)
    status: str = "uploaded"
    later_asked: int = 0
    delete_sent: bool = False
    gone_at: float | None = None
    hidden_at: float | None = None
    further: set[str] = field(default_factory=set)
    lost: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)

    @property
    def is_gone(self) -> bool:
        return self.gone_at is not None

    @property
    def may_return(self) -> bool:
        """Whether a failover may have undone the deletion that a reader saw."""
        return self.hidden_at is not None and self.hidden_at <= self.failovers.ended_at

    @property
    def is_gone_for_all(self) -> bool:
        """Whether every cache has to know of the deletion by now."""
        times = [self.gone_at] if self.may_return else [self.gone_at, self.hidden_at]
        return any(at is not None and time.monotonic() - at > CACHED_SECONDS for at in times)

    @property
    def known_to_all(self) -> int:
        """The newest version that every reader has to see by now.

        A cache may be some seconds old.
        """
        now = time.monotonic()
        return max((version for version, at in self.first_seen.items() if now - at > CACHED_SECONDS), default=0)

    def see(self, status: str, version: int, known_to_all: int, *, was_gone: bool) -> None:
        """Records a reader's response.

        The other arguments say what was known when the reader asked.
        """
        self.see_something()
        if was_gone:
            self.wrong.append(f"seen as {status} after it was deleted")
        if version < known_to_all:
            self.wrong.append(f"too old: {status}, version {version}, long after version {known_to_all} had been seen")
        if self.status in FINAL and status in FINAL and status != self.status:
            self.wrong.append(f"two ends: {self.status}, then {status}")
        self.first_seen.setdefault(version, time.monotonic())
        if version >= self.version:
            self.version = version
            self.status = status

    def see_something(self) -> None:
        """A reader was told that the image exists."""
        if self.may_return:
            self.hidden_at = None

    def see_nothing(self, *, could_be_deleted: bool) -> None:
        """A reader was told that there is no such image."""
        if not could_be_deleted:
            self.lost.append(f"answered 404 after it was accepted (last seen as {self.status})")
        elif self.hidden_at is None:
            self.hidden_at = time.monotonic()

    def confirm_deletion(self) -> None:
        """Records that nothing may undo the deletion any more."""
        if self.gone_at is None:
            self.gone_at = time.monotonic()


class Ledger:
    """The record of what the service told its clients.

    `file`: a line of JSON for each 202, in the order they came.
    """

    def __init__(self, file: Path) -> None:
        self.failovers = Failovers()
        self._file = file.open("w", encoding="utf-8", buffering=1)
        self.accepted: dict[str, Accepted] = {}
        self.refused: Counter[str] = Counter()
        self.unanswered_reads: Counter[str] = Counter()
        self.reads = 0
        self.wrong_responses: list[str] = []
        self.repeats = 0

    def close(self) -> None:
        self._file.close()

    def accept(self, image_id: str, filename: str, sample: Sample) -> Accepted:
        """Returns the image's entry, which exists already if this response repeats an earlier one."""
        known = self.accepted.get(image_id)
        if known is not None:
            self.repeats += 1
            return known
        self._file.write(json.dumps({"at": datetime.now(UTC).isoformat(), "id": image_id, "file": filename}) + "\n")
        entry = self.accepted[image_id] = Accepted(
            image_id=image_id, filename=filename, sample=sample, failovers=self.failovers
        )
        if not sample.is_accepted:
            entry.wrong.append(f"accepted, but demands to be {sample.demand}")
        return entry


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """What the database says of an image, or of a further rendition of it, in the end."""

    image_id: str
    filename: str
    status: str
    failure_code: str | None
    result_key: str | None
    result_sha256: str | None
    result_size: tuple[int, int] | None
    attempts: int
    deleted: bool
    is_settled: bool
    created_at: datetime
    updated_at: datetime
    upload_id: str | None = None
    processing: str = ""
    sha256: str | None = None
    owner: str = ""
    key: str | None = None
    wanted_key: str | None = None
    labels: frozenset[str] = frozenset()
    """The names in its metadata, and `tags` and `focus` if it has those."""

    @property
    def seconds(self) -> float:
        """From being accepted to being final."""
        return (self.updated_at - self.created_at).total_seconds()


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgement:
    """Each of lost, stuck and wrong: what was found, by image id.

    `completed` and `failed` are of accepted images; `unpromised` are those that were finished though their upload had
    no response. `duplicates`: files of which there is more than one image.
    """

    accepted: int
    lost: Mapping[str, list[str]]
    stuck: Mapping[str, list[str]]
    wrong: Mapping[str, list[str]]
    duplicates: Sequence[str]
    completed: int
    failed: Counter[str]
    deleted: int
    unpromised: int


def judge(accepted: Collection[Accepted], rows: Mapping[str, Row], wrong_responses: Sequence[str] = ()) -> Judgement:
    """Compares the accepted uploads with the rows that are stored.

    `wrong_responses`: those that belong to no image.
    """
    lost: dict[str, list[str]] = {}
    wrong: dict[str, list[str]] = {f"answer {number}": [text] for number, text in enumerate(wrong_responses, 1)}
    promised = {entry.image_id for entry in accepted}
    further = {(row.upload_id, row.processing): row for row in rows.values() if row.upload_id}
    for entry in accepted:
        row = rows.get(entry.image_id)
        renditions = {steps: further.get((entry.image_id, steps)) for steps in entry.further} if row else {}
        missing = [f"its rendition {steps} is gone" for steps, found in renditions.items() if found is None]
        demanded = "completed" if entry.sample.result else "failed"
        others = [
            found for found in renditions.values() if found and found.status in FINAL and found.status != demanded
        ]
        bad = [f"its rendition {found.processing} is {found.status}, {found.failure_code}" for found in others]
        for verdicts, reasons in ((lost, _lost(entry, row) + missing), (wrong, _wrong(entry, row) + bad)):
            if reasons:
                verdicts[entry.image_id] = reasons
    present = [row for row in rows.values() if not row.deleted and row.upload_id is None]
    kept = [row for row in present if row.image_id in promised]
    files = Counter(row.filename for row in present)
    stuck: dict[str, list[str]] = {}
    for image_id, row in rows.items():
        if why := why_stuck(row, is_promised=(row.upload_id or image_id) in promised):
            stuck[image_id] = [why]
    return Judgement(
        accepted=len(accepted),
        lost=lost,
        stuck={
            image_id: [why]
            for image_id, row in rows.items()
            if (why := why_stuck(row, is_promised=(row.upload_id or image_id) in promised))
        },
        wrong=wrong,
        duplicates=sorted(name for name, count in files.items() if count > 1),
        completed=sum(row.status == "completed" for row in kept),
        failed=Counter(row.failure_code or "" for row in kept if row.status == "failed"),
        deleted=sum(entry.delete_sent and entry.image_id not in rows for entry in accepted),
        unpromised=len(present) - len(kept),
    )


def why_stuck(row: Row, *, is_promised: bool) -> str | None:
    """None where nothing is left to be done.

    What nobody was promised has to end as well; but for uploads in doubt, whose rows are marked as deleted for a while.
    """
    if row.deleted:
        return "deleted, and its remains are still there" if is_promised else None
    if row.status not in FINAL:
        return f"still {row.status} after {row.attempts} attempts"
    return None if row.is_settled else f"{row.status}, and still to be seen to: is its dead letter safe?"


def _lost(entry: Accepted, row: Row | None) -> list[str]:
    is_missing = row is None and not entry.delete_sent
    return [*entry.lost, *(["its row is gone, and nobody deleted it"] if is_missing else [])]


def _wrong(entry: Accepted, row: Row | None) -> list[str]:
    found = list(entry.wrong)
    if row is None or row.deleted:
        return found
    if entry.is_gone or entry.hidden_at is not None:
        found.append("answered 404, and its row is there")
    if row.status in FINAL and not _is_as_demanded(entry.sample, row):
        end = f"{row.status}, {row.failure_code or row.result_size} after {row.attempts} attempts"
        found.append(f"{entry.sample.name} demands: {entry.sample.demand}; it is {end}")
    if entry.status in FINAL and row.status != entry.status:
        found.append(f"was seen as {entry.status}, and is {row.status}")
    return found


def _is_as_demanded(sample: Sample, row: Row) -> bool:
    if sample.result is None:
        return row.status == "failed" and row.failure_code in sample.codes
    expected = sample.result
    return (row.status, row.result_sha256, row.result_size) == (
        "completed",
        expected.sha256,
        (expected.width, expected.height),
    )
