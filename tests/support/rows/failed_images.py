"""Stores failed images for the commands to find."""

import sys

import pytest

from cli.main import main
from common.usecases.retry_jobs import retry_jobs


def failed(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> int:
    monkeypatch.setattr(sys, "argv", ["image-processor", "failed", *arguments])
    with pytest.raises(SystemExit) as ended:
        main()
    return int(ended.value.code or 0)


async def retry_failed(ports, job_id) -> bool:
    """Retries one job as `failed retry` does, and returns whether it was queued."""
    return bool([job async for job in retry_jobs(ports, [job_id])])
