"""The log says where an error happened, and not what was in hand there: tokens, secrets, bytes of pictures."""

import json
import logging
import secrets
from datetime import UTC, datetime
from typing import Literal

import pytest
import structlog
from prometheus_client import Gauge

from common.observability import log_output, telemetry


def judge(token: str) -> None:
    raise ZeroDivisionError


@pytest.mark.parametrize("form", ["json", "text"])
def test_a_traceback_without_what_the_variables_held(
    form: Literal["json", "text"], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logging.getLogger(), "handlers", [])
    log_output.configure_logging("info", form)
    token = secrets.token_hex()

    try:
        judge(token)
    except ZeroDivisionError as error:
        structlog.get_logger().error("unhandled error", exc_info=error)

    said = capsys.readouterr().err
    assert "ZeroDivisionError" in said
    assert "judge" in said
    assert token not in said


def test_json_line_has_fields_context_and_time(capsys, monkeypatch):
    monkeypatch.setattr(logging.getLogger(), "handlers", [])
    log_output.configure_logging("info", "json")

    before = datetime.now(UTC)
    with structlog.contextvars.bound_contextvars(request_id="abc"):
        structlog.get_logger().warning("two\nlines", status=None, odd={1})

    (line,) = map(json.loads, capsys.readouterr().err.splitlines())
    assert before <= datetime.fromisoformat(line.pop("timestamp")) <= datetime.now(UTC)
    expected = {"event": "two\nlines", "status": None, "odd": "{1}", "request_id": "abc"}
    assert line == expected | {"level": "warning", "logger": "image_processor"}


def test_every_gauge_says_how_processes_that_share_it_add_up() -> None:
    modes = {name: gauge._multiprocess_mode for name, gauge in vars(telemetry).items() if isinstance(gauge, Gauge)}

    # Without one there would be a series a process, with its number as a label.
    assert set(modes.values()) == {"max", "livesum"}
