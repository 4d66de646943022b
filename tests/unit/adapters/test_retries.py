"""The pauses between retries, and the budgets that successes refill."""

from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, patch

import pytest

from common.adapters import http_retries
from common.adapters.sql.connections import postgres_executor


@pytest.fixture
def sleep(monkeypatch):
    sleep = AsyncMock()
    for module in (http_retries, postgres_executor):
        monkeypatch.setattr(module, "asyncio", SimpleNamespace(sleep=sleep))
    return sleep


def http_caller():
    """Returns a function that makes a call, and returns its number of attempts."""
    retries = http_retries.HttpRetries(Mock(), busy=[503])

    async def attempts(*, fails):
        send = AsyncMock(return_value=Mock(status=503 if fails else 200))
        await retries.request(send)
        return send.await_count

    return attempts


def postgres_caller():
    with patch.object(postgres_executor, "PostgresPool"):
        executor = postgres_executor.PostgresExecutor(Mock(), 1, lambda: 1)

    async def attempts(*, fails):
        made = []

        async def call(attempt):
            made.append(attempt)
            if fails:
                attempt.had_bad_connection = True
                raise ConnectionResetError

        with suppress(ConnectionResetError):
            await executor._repeated(call, is_repeatable=True)
        return len(made)

    return attempts


@pytest.mark.parametrize(("caller", "budget", "successes"), [(http_caller, 100, 6), (postgres_caller, 20, 11)])
async def test_successes_refill_a_spent_budget(sleep, caller, budget, successes):
    attempts = caller()

    async def retries_after_successes(failures):
        for _ in range(successes):
            await attempts(fails=False)
        return sum([await attempts(fails=True) - 1 for _ in range(failures)])

    assert await retries_after_successes(budget + 5) == budget
    assert await retries_after_successes(5) == 1


@pytest.mark.parametrize(
    ("caller", "jitter", "pauses"),
    [(http_caller, min, [0, 0.2, 0.4]), (http_caller, max, [0.15, 0.35, 0.55]), (postgres_caller, max, [0.05])],
)
async def test_retries_back_off(sleep, monkeypatch, caller, jitter, pauses):
    monkeypatch.setattr("random.uniform", jitter)

    await caller()(fails=True)

    assert [each.args[0] for each in sleep.await_args_list] == pytest.approx(pauses)
