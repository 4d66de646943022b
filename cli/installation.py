"""Which installation a command works on: the configured services, or the folder of an embedded service."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal, TypeVar
from urllib.parse import urlsplit

import typer

from common.errors import WrongConfiguration

if TYPE_CHECKING:
    from common.config.settings import Settings
    from common.ports import Ports

T = TypeVar("T")

DATA = Annotated[Path | None, typer.Option(metavar="DIR", help="an embedded mode's folder; default: the services of the settings")]


def settings_for(data: Path | None) -> "Settings":
    """Raises WrongConfiguration if the embedded mode has never used the folder."""
    from cli.embedded import embedded_settings, service_using
    from common.config.settings import load

    if data is None:
        return load()
    if not (data / "images.db").exists():
        raise WrongConfiguration("--data", f"{data} holds no data of the embedded mode")
    # Links need the port on which the service runs.
    return embedded_settings(urlsplit(service_using(data) or "").port, data)


def configure_logging(level: str, form: Literal["auto", "json", "text"]) -> None:
    """Imports the libraries for logging and metrics, which the help doesn't need, and sets up logging."""
    from common.observability import telemetry

    telemetry.configure_logging(level, form)


def quiet_settings(data: Path | None) -> "Settings":
    """Like `settings_for`, and logs only errors from now on."""
    settings = settings_for(data)
    configure_logging("error", settings.log_format)
    return settings


def run_with_ports(settings: "Settings", work: Callable[["Ports"], Awaitable[T]]) -> T:
    """Raises NotMigrated if the database isn't at this program's revision."""
    from common.wiring import open_ports

    async def session() -> T:
        async with open_ports(settings) as ports:
            await ports.images.check()
            return await work(ports)

    return asyncio.run(session())
