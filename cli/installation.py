"""Which installation a command works on: the configured services, or the folder of an embedded service."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Annotated, TypeVar
from urllib.parse import urlsplit

import typer

from cli.embedded import embedded_settings, service_using
from common.config.settings import Settings, load
from common.errors import WrongConfiguration
from common.ports import Ports
from common.wiring import open_ports

T = TypeVar("T")

DATA = Annotated[Path | None, typer.Option(metavar="DIR", help="an embedded mode's folder; default: the services of the settings")]


def settings_for(data: Path | None) -> Settings:
    """Raises WrongConfiguration if the embedded mode has never used the folder."""
    if data is None:
        return load()
    if not (data / "images.db").exists():
        raise WrongConfiguration("--data", f"{data} holds no data of the embedded mode")
    # Links need the port on which the service runs.
    return embedded_settings(urlsplit(service_using(data) or "").port, data)


def run_with_ports(settings: Settings, work: Callable[[Ports], Awaitable[T]]) -> T:
    """Raises NotMigrated if the database isn't at this program's revision."""

    async def session() -> T:
        async with open_ports(settings) as ports:
            await ports.images.check()
            return await work(ports)

    return asyncio.run(session())
