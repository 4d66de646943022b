"""How a gateway starts with OpenTelemetry's own variables set."""

import os
import socket
import subprocess
from pathlib import Path

import pytest

from tests.support.running.stack import PROGRAM


def last_words(folder: Path, **variables: str) -> tuple[int, str]:
    """Of a gateway that cannot start: its exit code, and all that it says."""
    ended = subprocess.run(
        [PROGRAM, "gateway"],
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=60,
        cwd=folder,
        check=False,
    )
    return ended.returncode, ended.stderr


@pytest.mark.slow
def test_propagators_that_others_want_and_are_not_installed_hinder_no_start(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        code, said = last_words(tmp_path, OTEL_PROPAGATORS="b3,others", GATEWAY_PORT=str(port))

    # it came as far as to listen
    assert (code, said) == (
        2,
        f"image-processor: GATEWAY_PORT: cannot listen on 127.0.0.1:{port}: Address already in use\n",
    )


@pytest.mark.slow
def test_a_variable_that_the_sdk_refuses_is_told_in_a_line(tmp_path: Path) -> None:
    collector = "http://127.0.0.1:9"
    code, said = last_words(tmp_path, OTEL_EXPORTER_OTLP_ENDPOINT=collector, OTEL_BSP_MAX_QUEUE_SIZE="10")

    assert code == 2
    assert said.startswith("image-processor: OTEL_")
    assert said.count("\n") == 1
