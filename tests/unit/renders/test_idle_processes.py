"""Which idle render processes are kept, when they rest, and how they are measured."""

from types import SimpleNamespace
from unittest.mock import Mock, call

import pytest

from worker.pool.idle_processes import (
    BUSY_REST_SECONDS,
    HALF_LIFE_RENDERS,
    PICTURE_SECONDS,
    REST_SECONDS,
    IdleProcesses,
)
from worker.pool.memory_usage import PrivateMemory


def _render(idle: IdleProcesses, owners: str) -> dict[str, Mock]:
    """Each letter is an owner, whose process has one byte.

    Returns their last processes.
    """
    processes = {}
    for owner in owners:
        processes[owner] = idle.take(owner) or Mock(owner=owner, memory=SimpleNamespace(measure=lambda: 1))
        idle.release(processes[owner])
    return processes


async def test_occasional_owners_do_not_push_out_a_busy_one() -> None:
    idle = IdleProcesses(slots=1, max_bytes=2, max_seconds=300)

    processes = _render(idle, "aaabcde")

    assert [owner for owner, process in processes.items() if process.end.called] == ["b", "c"]


@pytest.mark.slow
async def test_an_owner_that_was_busy_long_ago_makes_room() -> None:
    idle = IdleProcesses(slots=1, max_bytes=1, max_seconds=300)

    processes = _render(idle, "a" * 4 * HALF_LIFE_RENDERS + "bc" * HALF_LIFE_RENDERS)

    assert processes["a"].end.called


async def test_a_busy_owners_second_process_counts_half() -> None:
    idle = IdleProcesses(slots=2, max_bytes=2, max_seconds=300)
    first = _render(idle, "a")["a"]
    second = Mock(owner="a", memory=SimpleNamespace(measure=lambda: 1))
    idle.take(None)
    idle.release(second)

    processes = _render(idle, "abbcde")

    assert [each.end.called for each in (first, second, processes["b"])] == [True, False, False]


@pytest.mark.parametrize(("seconds", "resting"), [(REST_SECONDS, "bcd"), (BUSY_REST_SECONDS, "abcd")])
async def test_busy_owners_processes_rest_later(monkeypatch: pytest.MonkeyPatch, seconds: float, resting: str) -> None:
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr("worker.pool.idle_processes.time", clock)
    idle = IdleProcesses(slots=1, max_bytes=4, max_seconds=300)
    processes = _render(idle, "aabcd")

    clock.monotonic = lambda: seconds
    idle._check()

    assert "".join(owner for owner, process in processes.items() if process.rest.called) == resting
    # Only the process in the slot keeps its picture.
    keeping = [owner for owner, process in processes.items() if call(keeps_picture=True) in process.rest.mock_calls]
    assert keeping == (["d"] if seconds < PICTURE_SECONDS else [])


@pytest.mark.parametrize(
    ("faults", "resident", "expected"),
    [(200, 200, 1200), (2000, 2000, 7), (0, -200, 7), (200, 0, 7)],
    ids=["grown a little", "grown a lot", "shrunk", "copied shared pages"],
)
def test_only_a_little_growth_is_added_without_measuring(tmp_path, monkeypatch, faults, resident, expected) -> None:
    monkeypatch.setattr("resource.getpagesize", lambda: 4096)
    memory = PrivateMemory(0)
    memory._folder = tmp_path

    def measure_pages(faults: int, resident: int, private: int) -> int:
        (tmp_path / "stat").write_text(
            f"1 (python) {'0 ' * 7}{1000 + faults} {'0 ' * 13}{9000 + resident}", encoding="ascii"
        )
        (tmp_path / "smaps_rollup").write_text(f"Private_Dirty: {4 * private} kB", encoding="ascii")
        return memory.measure() // 4096

    assert [measure_pages(0, 0, 1000), measure_pages(faults, resident, 7)] == [1000, expected]
