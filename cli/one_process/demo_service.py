"""Runs the service with its demo users, for `standalone` and for client commands that find no running service."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from cli.one_process.migrate_folder import migrate_folder
from cli.one_process.served_folder import was_used_by_serve
from cli.one_process.service import running_service
from cli.one_process.settings import locking_data_folder
from common.config.settings import Settings
from common.errors import WrongConfiguration
from common.wiring import open_dev_issuer

if TYPE_CHECKING:
    from common.adapters.dev_issuer import DevIssuer


@asynccontextmanager
async def standalone_service(
    settings: Settings, stop: asyncio.Event, address: str = "", listener: socket.socket | None = None
) -> AsyncIterator[None]:
    """Runs everything in this process, until the end of the block or until `stop` is set.

    Then finishes what has begun.

    `address`: where others may send pictures to it. Raises WrongConfiguration if it can't run.
    """
    if was_used_by_serve(settings.data_dir):
        advice = "Demo users must not reach its images. Run `serve`, or choose another folder"
        raise WrongConfiguration("--data", f"{settings.data_dir} belongs to `serve`. {advice}")
    with locking_data_folder(settings.data_dir, address):
        async with running_service(settings, stop, _prepare, listener):
            yield


def _prepare(settings: Settings) -> DevIssuer:
    migrate_folder(settings)
    return open_dev_issuer(settings)
