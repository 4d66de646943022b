"""How the standalone mode sets up its process."""

import asyncio
from pathlib import Path
from unittest.mock import patch

import pytest

from cli.one_process.settings import standalone_settings
from cli.server.gateway import GIL_SWITCH_SECONDS
from cli.server.standalone import run_standalone
from tests.support.servers.databases import sqlite_database
from tests.support.servers.sockets import free_port


@pytest.mark.slow
async def test_threads_delay_the_event_loop_no_longer_than_in_a_gateway(tmp_path: Path) -> None:
    sqlite_database(tmp_path)

    with patch("sys.setswitchinterval") as set_interval:
        await run_standalone(standalone_settings(free_port(), tmp_path), [], tmp_path, None, asyncio.Event(), once=True)

    set_interval.assert_called_once_with(GIL_SWITCH_SECONDS)
