"""The overview's sentence, and who may read it at what cost."""

import asyncio

import pytest

from gateway.overview.summarize import summarize, workers_wanted
from tests.support.api.gateway import ADMIN, ALICE, running
from tests.support.rows.reports import a_report, ago, figures_of
from tests.support.worlds.spies import spy_on

IDLE = {a_report(): ago(2)}
BUSY = {a_report(busy=0.9, jobs_per_second=3.5): ago(2)}
JOINED = {a_report(started_at=ago(6)): ago(1)}
KILLED = {a_report(): ago(20)}
STOPPED = {a_report(has_stopped=True, completed=9): ago(2)}
CASES = {
    "nothing waits": (figures_of(IDLE), "keeping-up"),
    "a short wait": (figures_of(BUSY, 3, 1), "keeping-up"),
    "a backlog begins": (figures_of(IDLE, 412, 3), "busy"),
    "a worker joins": (figures_of(JOINED, 412, 300), "busy"),
    "idle beside a backlog": (figures_of(IDLE, 412, 38), "stalled"),
    "one error": (figures_of(IDLE, delayed=1, delayed_since=ago(3)), "keeping-up"),
    "an outage": (figures_of(IDLE, delayed=40, delayed_since=ago(60)), "stalled"),
    "no report": (figures_of(), "no-workers"),
    "stopped": (figures_of(STOPPED), "no-workers"),
    "killed": (figures_of(KILLED), "no-workers"),
}


@pytest.mark.parametrize(("figures", "state"), CASES.values(), ids=CASES)
def test_state(figures, state):
    assert summarize(figures, is_one_process=False).state == state


@pytest.mark.parametrize(("is_one_process", "advice"), [(False, "WORKERS=2"), (True, "WORKER_PROCESSES")])
def test_busy_workers_get_a_forecast_and_advice(is_one_process, advice):
    summary = summarize(figures_of(BUSY, 412, 38), is_one_process=is_one_process)

    assert (summary.state, summary.text) == ("busy", "412 waiting, done in about 2 minutes")
    assert advice in summary.advice


@pytest.mark.parametrize(
    ("workers", "waiting", "seconds", "text"),
    [
        (BUSY, 0, 59, "Keeping up"),
        (BUSY, 0, 60, "2 delayed (The disk was full)"),
        (IDLE, 0, 60, "2 delayed (The disk was full), and the workers are idle"),
        (BUSY, 412, 60, "412 waiting, done in about 2 minutes; 2 delayed (The disk was full)"),
    ],
)
def test_a_long_delay_is_named_with_its_reason(workers, waiting, seconds, text):
    figures = figures_of(workers, waiting, delayed=2, delayed_since=ago(seconds), delay_reason="The disk was full.")
    assert summarize(figures, is_one_process=False).text == text


@pytest.mark.parametrize(("workers", "wanted"), [(BUSY, 5), (IDLE, 1), (KILLED, None)])
def test_wanted_workers_are_rounded_up(workers, wanted):
    assert workers_wanted(figures_of(workers, 412)) == wanted


@pytest.mark.parametrize(
    ("figures", "is_one_process", "ending", "advice"),
    [
        (figures_of(BUSY, 412, 60), False, "2 minutes; about 5 workers are needed", "WORKERS=5`"),
        (figures_of(BUSY, 412, 60), True, "2 minutes; about 10 processes are needed", "WORKER_PROCESSES"),
        (figures_of(BUSY, 412, 59), False, "2 minutes", "WORKERS=2`"),
        (figures_of(BUSY, 120_000, 60), False, "about 1,002 workers are needed", "WORKERS=8`"),
        (
            figures_of({a_report(busy=1, calls=100, calls_since=ago(60)): ago(2)}),
            False,
            "New pictures are waiting; about 3 workers are needed",
            "WORKERS=3`",
        ),
    ],
)
def test_a_shortage_is_named_after_a_minute(figures, is_one_process, ending, advice):
    summary = summarize(figures, is_one_process=is_one_process)

    assert (summary.state, summary.text.endswith(ending)) == ("busy", True), summary
    assert advice in summary.advice
    assert "needs a free core" in summary.advice


@pytest.mark.parametrize(
    ("figures", "text"),
    [
        (figures_of(BUSY, 100, 10), "100 waiting, done in less than a minute"),
        (figures_of(BUSY, 100, 600), "100 waiting, done in less than a minute"),
        (figures_of({a_report(busy=0.5): ago(2)}, 1, 60), "1 waiting"),
    ],
    ids=["a burst", "the end of an import", "free processes"],
)
def test_no_workers_are_advised_that_would_not_help(figures, text):
    summary = summarize(figures, is_one_process=False)

    assert (summary.state, summary.text, summary.advice) == ("busy", text, None)


async def test_admins_share_one_read_and_others_are_refused(monkeypatch):
    monkeypatch.setattr("gateway.overview.read_overview.CACHE_SECONDS", 3600)
    async with running() as world:
        reads = spy_on(world.images, "figures")
        for headers, status in ((ADMIN, 200), (ALICE, 403), (ADMIN, 200)):
            responses = await asyncio.gather(*(world.http.get("/api/v1/overview", headers=headers) for _ in range(5)))
            assert {each.status_code for each in responses} == {status}

        figures = {"summary", "workers", "workers_wanted", "jobs", "accounts", "failures", "minutes"}
        assert set(responses[0].json()) == {*figures, "services", "sources"}
        assert responses[0].json()["services"] == (await world.http.get("/health/ready")).json()["checks"]
        assert reads.call_count == 1

        await world.http.post("/api/v1/retries", json={}, headers=ADMIN)
        await world.http.get("/api/v1/overview", headers=ADMIN)
        assert reads.call_count == 2


def test_workers_that_cannot_report_are_not_called_missing():
    summary = summarize(figures_of(KILLED, is_locked=True), is_one_process=True)

    assert (summary.state, summary.text) == ("stalled", "No worker can report while the database is locked")
