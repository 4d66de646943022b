"""`image-processor serve`: runs the whole service in one process, in production, behind a proxy that does TLS.

Two kinds of settings appear here. `configured` has only what the operator has set. `settings` adds what the data folder
has recorded, and the defaults of `serve`.
"""

import asyncio
import gc
import os
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from cli.one_process.check_objects import check_objects
from cli.one_process.free_port import announce_free_port, port_of, url_of
from cli.one_process.served_folder import (
    BUCKET_SETTINGS,
    DATABASE,
    LINK_KEY,
    TRANSFERRED,
    create_private_files,
    ensure_temporary_folder,
    make_link_key,
    make_private,
    record_place,
    record_settings,
    recorded_settings,
    records_a_bucket,
    stored_link_key,
    was_used_by_serve,
)
from cli.one_process.server_settings import IN_CONTAINER, configured_settings, server_settings
from cli.one_process.service import address_of, running_service
from cli.one_process.settings import locking_data_folder
from cli.one_process.source_options import add_source_options
from cli.running import run
from cli.server.check_start import check_gateway, check_worker
from cli.server.gateway import GIL_SWITCH_SECONDS
from common.adapters.files.listing import has_files
from common.adapters.sql.connections.sqlite_files import find_damage, has_log
from common.config.links import DEVELOPMENT_LINK_KEY
from common.config.overridden_settings import warn_of_overridden
from common.config.settings import Settings
from common.errors import Full, Unavailable, WrongConfiguration
from common.observability.log_output import configure_logging
from common.observability.telemetry import log
from common.ports import Ports
from common.runtime.http_server import warn_of_platform_port
from common.usecases.mark_store import MARKERS
from common.wiring import is_folder_outdated, migrate_with_rollback_file
from gateway.url_settings import check_url_settings


def run_serve(
    data: Path | None,
    url: str | None,
    host: str | None,
    port: int | None,
    private_sources: Sequence[str],
    public_sources: Sequence[str],
) -> None:
    """Serves until SIGTERM or SIGINT.

    Args:
        port: 0 takes a free port, whose address is then the default of `url`.
        private_sources: sources whose URLs need a signature, each as `NAME=ORIGIN`.
        public_sources: sources whose URLs may resize without a signature.

    Raises WrongConfiguration.
    """
    from_options, listener = _read_options(data, url, host, port)
    _check_operator_settings(from_options)
    sources = add_source_options(from_options.sources, private_sources, public_sources)
    configured = _ignore_container_worker_host(from_options).model_copy(update={"sources": sources})

    configure_logging(configured.log_level, configured.log_format)
    settings = server_settings(configured)
    check_url_settings(settings)
    warn_of_overridden(configured, settings, "in `serve`")
    warn_of_platform_port(settings.gateway_port, "GATEWAY_PORT" if port is None else "--port")
    _warn_of_port_mismatch(settings)
    _warn_of_default_endpoint(settings)

    with locking_data_folder(settings.data_dir, address_of(settings), mode=0o700):
        _prepare_folder(configured, settings)
        # Load the settings again, because the folder may have just got its link key.
        final_settings = server_settings(configured)
        run("serve", final_settings, lambda stop: _serve(final_settings, stop, listener))


def _read_options(
    data: Path | None, url: str | None, host: str | None, port: int | None
) -> tuple[Settings, socket.socket | None]:
    """Returns the operator's settings. For port 0, it also opens a socket on a free port, and returns that."""
    configured = configured_settings(data_dir=data, public_url=url, gateway_host=host, gateway_port=port or None)
    if port != 0:
        return configured, None
    listener = announce_free_port(server_settings(configured).gateway_host)
    public_url = configured.public_url or url_of(listener)
    with_port = configured_settings(
        data_dir=data, public_url=public_url, gateway_host=host, gateway_port=port_of(listener)
    )
    return with_port, listener


def _ignore_container_worker_host(configured: Settings) -> Settings:
    """Resets WORKER_HOST in the container image, which sets that variable for `worker`.

    Otherwise `serve` would warn of an unused setting that the operator has never set.
    """
    if not os.getenv(IN_CONTAINER):
        return configured
    return configured.model_copy(update={"worker_host": Settings.model_fields["worker_host"].default})


def _warn_of_default_endpoint(settings: Settings) -> None:
    """Warns if a source's bucket would be read from the development MinIO, because nothing names another store."""
    needs_endpoint = any(source.bucket and not source.endpoint for source in settings.sources.values())
    if needs_endpoint and "minio_endpoint" not in settings.model_fields_set:
        log.warning(
            f"Buckets are read from {settings.minio_endpoint}. For AWS, set AWS_REGION; for others, MINIO_ENDPOINT."
        )


def _warn_of_port_mismatch(settings: Settings) -> None:
    """Warns if the public address is a port of this machine on which the server doesn't listen.

    There is no warning if the address has HTTPS, a path or another host, because a proxy then forwards the requests.
    Nor is there one in a container, whose port Docker may publish under another number.
    """
    url = urlsplit(settings.base_url)
    is_direct = url.scheme == "http" and url.hostname in ("localhost", "127.0.0.1", "::1") and not url.path.strip("/")
    port = url.port or 80
    if is_direct and port != settings.gateway_port and not os.getenv(IN_CONTAINER):
        log.warning(
            f"Links begin with {settings.base_url}, but this server listens on port {settings.gateway_port}. "
            f"Unless a proxy forwards port {port} to it, add --port {port}, or change --url."
        )


def _check_operator_settings(configured: Settings) -> None:
    if "postgres_url" in configured.model_fields_set:
        raise WrongConfiguration(
            "POSTGRES_URL",
            "`serve` keeps its database in its data folder. Unset this, or run `gateway` and `worker` instead",
        )
    if not configured.public_url:
        raise WrongConfiguration(
            "--url",
            "give the address at which clients reach this server, as in https://img.example.com, or set PUBLIC_URL",
        )
    link_keys = configured.link_keys.get_secret_value().lower()
    if "link_keys" in configured.model_fields_set and DEVELOPMENT_LINK_KEY in link_keys:
        raise WrongConfiguration(
            "LINK_KEYS", "everybody knows the development key. Unset this, and `serve` makes a key"
        )


def _prepare_folder(configured: Settings, settings: Settings) -> None:
    """Checks the data folder, creates its missing files, and records this start's settings there.

    The caller holds the folder's lock.
    """
    data = settings.data_dir
    _check_store_is_unchanged(settings)
    _check_database(data)
    create_private_files(data)
    for warning in make_private(data):
        log.warning(warning)
    ensure_temporary_folder(data)
    if os.getenv(IN_CONTAINER) and _is_on_root_file_system(data):
        log.warning(f"{data} is not a volume, so its data end with this container. Run it with -v NAME:{data}.")
    if not was_used_by_serve(data) and settings.has_demo_accounts:
        log.warning(
            "This folder was used by `standalone`. Links that were signed with the development key stop working. "
            "For the demo user's images, make a key: image-processor keys add NAME --account user"
        )
    _prepare_link_key(configured, settings)
    record_settings(settings)
    if not settings.files_are_on_this_disk:
        record_place(data)


def _is_on_root_file_system(folder: Path) -> bool:
    return folder.stat().st_dev == Path("/").stat().st_dev


def _prepare_link_key(configured: Settings, settings: Settings) -> None:
    """Makes a key for signing links, unless LINK_KEYS or the folder has one. Warns if earlier links stop working."""
    data = settings.data_dir
    folder_key = stored_link_key(data)
    if folder_key and folder_key.lower() not in settings.link_keys.get_secret_value().lower():
        log.warning(
            f"LINK_KEYS lacks the key in {data / LINK_KEY}, so links that it signed don't work. Add it at the end."
        )
    if folder_key is not None or "link_keys" in configured.model_fields_set:
        return

    if was_used_by_serve(data):
        log.warning(
            "LINK_KEYS isn't set, and the folder has no link key, so a new one is made. "
            f"Earlier links work again once you set LINK_KEYS, or restore {LINK_KEY} from a backup."
        )
    else:
        log.warning(
            f"Making a new signing key in {data / LINK_KEY}. Signed URLs work only on servers that have this key. "
            "If this folder is temporary, or you run several servers, "
            "set the same LINK_KEYS for all: openssl rand -hex 32"
        )
    make_link_key(data)


def _check_database(data: Path) -> None:
    """Refuses a database that a crash has left damaged.

    Warns if the database is new, or if `transfer` has copied it to PostgreSQL. In both cases, the operator has
    probably started the server on the wrong data.
    """
    database = data / DATABASE
    if not database.exists() or not database.stat().st_size:
        advice = (
            "A server has used this folder before. If it had images, stop this server, and restore a backup."
            if was_used_by_serve(data)
            else "If you expected your images here, stop the server, and check --data and its volume."
        )
        log.warning(f"Starting with a new, empty database in {data.absolute()}. {advice}")
    elif has_log(database):  # A clean stop removes SQLite's write-ahead log.
        log.info("checking the database, because the server didn't stop cleanly")
        damage = find_damage(database)
        if damage:
            raise WrongConfiguration(
                "--data",
                f"{database} is damaged ({damage}). "
                f"Keep {database}-wal, which may hold the only record of recent images. "
                "Copy your backup to a new, empty folder, and serve that. A copy over old data mixes two databases",
            )
    if (data / TRANSFERRED).exists():
        log.warning(
            f"{data} was transferred to the full stack. "
            "Changes here don't reach the stack, and keys that were revoked there "
            f"still work here. If you have gone back to this server for good, remove {data / TRANSFERRED}."
        )


def _check_store_is_unchanged(settings: Settings) -> None:
    """Refuses a switch between the disk and a bucket since the last start, and warns if the bucket has changed.

    The stored pictures don't move by themselves, so after a switch every image would seem to have lost its files.
    """
    data = settings.data_dir
    blobs = settings.storage_path
    has_local_pictures = any(has_files(str(folder), except_in=MARKERS) for folder in blobs.glob("[!.]*"))
    if has_local_pictures and not settings.files_are_on_this_disk:
        raise WrongConfiguration(
            "STORAGE_TYPE", f"the pictures are in {blobs}. Unset this, or first move them to the bucket"
        )
    recorded = recorded_settings(data)
    if not records_a_bucket(recorded):
        return

    if settings.uses_s3:
        _warn_of_changed_bucket(settings, recorded)
    if settings.files_are_on_this_disk and not has_local_pictures:
        raise WrongConfiguration(
            "STORAGE_TYPE",
            f"the pictures of {data} are in a bucket. Unset this, copy them to {blobs}, or choose a new folder",
        )


def _warn_of_changed_bucket(settings: Settings, recorded: dict[str, Any]) -> None:
    # The region and the addressing style only say how the same bucket is reached.
    for name in sorted(BUCKET_SETTINGS - {"minio_region", "s3_addressing_style"}):
        if getattr(settings, name) != recorded.get(name):
            log.warning(
                f"{name.upper()} has changed since the last start. Stored pictures must be at the new place too."
            )


async def _serve(settings: Settings, stop: asyncio.Event, listener: socket.socket | None) -> None:
    sys.setswitchinterval(GIL_SWITCH_SECONDS)
    if is_folder_outdated(settings):
        # The database is about to be migrated, after which the previous release can't open it. So first check that
        # this release can start with these settings.
        await check_gateway(settings)
        await check_worker(settings)
    async with running_service(settings, stop, _migrate, listener) as ports:
        gc.freeze()  # Spare the garbage collector the libraries that were imported since `run` froze the rest.
        log.info("server started", url=settings.base_url, host=settings.gateway_host, port=settings.gateway_port)
        # Check the store in the background, so that a slow bucket delays neither the start nor the stop.
        checking = asyncio.create_task(warn_of_wrong_store(settings, ports))
        await stop.wait()
        checking.cancel()
        await asyncio.wait([checking])
    log.info("server stopped")


async def warn_of_wrong_store(settings: Settings, ports: Ports) -> None:
    """Warns if the database and the pictures don't belong together, as after a mistyped bucket name."""
    is_local = settings.files_are_on_this_disk
    store = str(settings.storage_path.absolute()) if is_local else f"the bucket at {settings.minio_endpoint}"
    try:
        with suppress(Full):  # A full store can still be read.
            await ports.blobs.check()
        sample = await check_objects(ports)
    except Unavailable as error:
        log.warning("stored pictures not checked", service=error.service, reason=error.reason)
        return
    if sample.lost:
        advice = "Mount or restore that folder" if is_local else "Check the bucket's name, S3_PREFIX and MINIO_ENDPOINT"
        advice += ". If only results are lost, `image-processor verify --repair` makes them again"
        log.warning(f"The files of {len(sample.lost)} of {sample.checked} sampled images aren't in {store}. {advice}.")
    elif sample.has_only_objects:
        log.warning(
            f"The database has no images, but there are pictures in {store}. Check --data, or restore the database."
        )


def _migrate(settings: Settings) -> None:
    rollback_file = migrate_with_rollback_file(settings)
    if rollback_file:
        log.info("database migrated", copy_from_before=str(rollback_file))
