"""How a command waits for a data folder that another process uses."""

import asyncio
from pathlib import Path

import pytest
import typer

from cli.api.session import EXIT_STOPPED, found_service
from cli.one_process.settings import locking_data_folder, standalone_settings
from tests.support.settings import empty_folder  # noqa: F401 - a fixture


@pytest.mark.slow
async def test_a_stop_while_waiting_starts_no_service(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("cli.api.session.is_service", lambda _: False)
    data = tmp_path / "data"
    stop = asyncio.Event()
    asyncio.get_running_loop().call_soon(stop.set)

    with locking_data_folder(data, ""), pytest.raises(typer.Exit) as raised:
        async with found_service(standalone_settings(data=data), None, stop):
            pass

    assert raised.value.exit_code == EXIT_STOPPED
    assert capsys.readouterr().err == f"Another process is using {data}. Waiting until it has ended …\n"
