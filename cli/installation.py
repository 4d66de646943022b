"""Finds and opens the installation that a command works on.

An installation is either the full stack (PostgreSQL, an object store and the other services in the settings), or the
data folder of `serve` or `standalone`, which `--data` names.

`--help` loads this module too. To keep that fast, each function imports what it needs only when it runs.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from common.errors import Unavailable, WrongConfiguration
from common.runtime.optional_imports import import_structlog

if TYPE_CHECKING:
    from common.config.settings import Settings
    from common.domain.sources.source import Source
    from common.ports import Ports


_NO_DATABASE = "The database is unavailable, and POSTGRES_URL isn't set. For `serve` or `standalone`, give --data DIR."
_NO_SIGNING_KEY = (
    "there is no key to sign with. Set it to the service's value, "
    "or give --data and the folder of `serve` or `standalone`"
)

DATA = Annotated[
    Path | None,
    typer.Option(
        metavar="DIR",
        help="work on this data folder of `serve` or `standalone`; default: the installation that the settings name",
    ),
]


def settings_for(data: Path | None) -> Settings:
    """Returns the settings of the installation that a command works on.

    That is the first of: the folder `data`, the folder that `default_server_folder` finds, and the full stack.

    Raises WrongConfiguration if the folder has no database.
    """
    from cli.one_process.settings import folder_settings
    from common.config.settings import load

    data = data or default_server_folder()
    if data is None:
        return load()
    if not (data / "images.db").exists():
        raise WrongConfiguration("--data", f"{data} holds no data of `standalone` or `serve`")
    return folder_settings(data)


def signing_settings(data: Path | None) -> Settings:
    """Returns the settings with which a command signs links.

    Only `serve` gives a folder a link key of its own. For any other folder, it returns the settings of `standalone`,
    which sign with LINK_KEYS or the development key.

    Raises WrongConfiguration if only the development key is left, and the installation isn't `standalone`.
    """
    from cli.one_process.served_folder import was_used_by_serve
    from cli.one_process.server_settings import configured_settings
    from cli.one_process.settings import standalone_settings

    configured = configured_settings()
    has_link_keys = "link_keys" in configured.model_fields_set
    if data is None and not has_link_keys:
        data = _default_standalone_folder(configured)
    settings = settings_for(data)
    if data and not was_used_by_serve(data):
        return standalone_settings(settings.gateway_port, data)
    if settings.has_development_link_key and not has_link_keys:
        raise WrongConfiguration("LINK_KEYS", _NO_SIGNING_KEY)
    return settings


def _default_standalone_folder(configured: Settings) -> Path | None:
    """Returns DATA_DIR, and tells the user so, if only `standalone` has used it and POSTGRES_URL isn't set."""
    from cli.one_process.settings import is_standalone_folder

    data = configured.data_dir
    if "postgres_url" in configured.model_fields_set or not is_standalone_folder(data):
        return None
    typer.echo(f"Using the folder of `standalone`, as with --data {data}.", err=True)
    return data


def default_server_folder() -> Path | None:
    """Returns the folder that stands in for a missing `--data`, and tells the user so.

    That is DATA_DIR, if `serve` has used it and POSTGRES_URL isn't set. Otherwise there is none.
    """
    from cli.one_process.served_folder import was_used_by_serve
    from cli.one_process.server_settings import configured_settings, data_folder

    configured = configured_settings()
    data = data_folder(configured)
    if "postgres_url" in configured.model_fields_set or not was_used_by_serve(data):
        return None
    typer.echo(f"Using the server's folder, as with --data {data}.", err=True)
    return data


def configure_logging(level: str, log_format: Literal["auto", "json", "text"]) -> None:
    """Sets up logging. This wrapper delays the import of the logging libraries, which `--help` doesn't need."""
    import_structlog()
    from common.observability import log_output

    log_output.configure_logging(level, log_format)


def quiet_settings(data: Path | None) -> Settings:
    """Returns `settings_for(data)`, and sets up logging so that only errors are printed."""
    settings = settings_for(data)
    configure_logging("error", settings.log_format)
    return settings


def run_with_ports[T](settings: Settings, work: Callable[[Ports], Awaitable[T]], *, only_reads: bool = False) -> T:
    """Opens the installation's database and other services (its ports), and returns the result of `work`.

    With `only_reads`, a read-only replica is accepted as the database. Without it, each read waits for a synchronous
    standby, so that the command doesn't act on rows that a failover could lose.

    Raises NotMigrated if the database's schema is older than this program's.
    """
    import asyncio

    from common.domain.confirmed_reads import confirmed_reads
    from common.wiring import open_ports

    async def open_and_work() -> T:
        async with open_ports(settings, sources=_sources_of(settings)) as ports:
            await _check_database(settings, ports, only_reads=only_reads)
            with confirmed_reads(enabled=not only_reads):
                return await work(ports)

    return asyncio.run(open_and_work())


def _sources_of(settings: Settings) -> list[Source]:
    if not settings.sources:
        return []  # This spares the command the import of the dialects.
    from gateway.url_settings import unserved_sources

    return list(unserved_sources(settings).values())


async def _check_database(settings: Settings, ports: Ports, *, only_reads: bool) -> None:
    from common.domain.diagnosis import Diagnosis

    try:
        await ports.images.check()
    except Unavailable as error:
        if only_reads and error.diagnosis is Diagnosis.READ_ONLY_DATABASE:
            return
        if settings.is_one_process or "postgres_url" in settings.model_fields_set:
            raise
        # Nothing names a database, so the user has probably forgotten --data.
        raise Unavailable(error.service, error.reason, _NO_DATABASE, diagnosis=error.diagnosis) from error
