"""Builds the settings for a data folder, and locks the folder so that only one service uses it.

A data folder holds the database and the pictures of `serve` or `standalone`. The temporary service that a command such
as `push` starts when no service is running has the settings of `standalone` too.

The lock is the file `lock` in the folder. The service that holds the lock writes its address into that file, so that
commands can find the service. This module imports neither the gateway nor the worker, so commands load it quickly.
"""

import fcntl
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from cli.one_process.served_folder import DATABASE, ensure_temporary_folder, was_used_by_serve
from cli.one_process.server_settings import configured_settings, settings_with_recorded_store
from common.adapters.sql.connections.sqlite_files import check_version, has_foreign_log
from common.config.settings import Settings, as_draft, load, load_draft
from common.errors import WrongConfiguration

LOCK = "lock"
# This file marks a backup's folder until its first backup is complete.
UNFINISHED_BACKUP = "unfinished-backup"
# A glob for the folders that `backup --keep` makes, such as 2026-03-01T023000.
DATED_BACKUP = "????-??-??T??????"


def standalone_settings(port: int | None = None, data: Path | None = None, **overrides: object) -> Settings:
    """Returns settings for the standalone mode: on loopback, with local files, and with the built-in token issuer.

    `port` and `data` default to GATEWAY_PORT and DATA_DIR. `overrides` are further settings, by name.

    Raises WrongConfiguration if ENVIRONMENT is production.
    """
    configured = load_draft(mode="embedded", data_dir=data) if data else load_draft(mode="embedded")
    port = port or configured.gateway_port
    data = data or configured.data_dir
    url = f"http://localhost:{port}"
    return load(
        mode="embedded",
        gateway_host="127.0.0.1",
        gateway_port=port,
        storage_type="local",
        storage_path=data / "blobs",
        data_dir=data,
        public_url=url,
        # The built-in issuer imitates Keycloak at the service's own address. Ignore any other identity provider.
        oidc_issuer=None,
        oidc_roles_claim="realm_access.roles",
        oidc_admin_role=None,
        oidc_required_role=None,
        oidc_reader_role=None,
        oidc_owner_claim="sub",
        keycloak_url=url,
        keycloak_public_url=url,
        keycloak_realm="ImageProcessor",
        keycloak_client_id="api-gateway-client",
        log_level=configured.log_level if "log_level" in configured.model_fields_set else "warning",
        **overrides,
    )


def folder_settings(data: Path) -> Settings:
    """Returns the settings with which a command opens a data folder of `serve` or `standalone`, also while that runs.

    A folder in which neither has started is treated as a folder of `serve`. Raises WrongConfiguration.
    """
    check_safe_to_open(data)
    # Links need the port on which the service runs.
    port = urlsplit(service_using(data) or "").port
    if was_used_by_serve(data):
        ensure_temporary_folder(data)
    configured = configured_settings(data_dir=data, gateway_port=port)
    # The environment may describe the full stack, as it does for `transfer`. Loading a draft suppresses the warnings
    # that those settings are unused.
    with as_draft():
        if is_standalone_folder(data):
            return standalone_settings(port, data)
        return settings_with_recorded_store(configured)


def is_standalone_folder(data: Path) -> bool:
    """Returns whether `standalone` has started in the folder, and `serve` never has."""
    # Only `standalone` creates issuer.pem, the key of its built-in token issuer.
    return not was_used_by_serve(data) and _exists(data / "issuer.pem")


def on_free_port(settings: Settings) -> Settings:
    """Returns standalone settings for a temporary service, which listens on any free port.

    The public URL keeps the configured port, so that the service's links work with a later `standalone`.
    """
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        free_port = probe.getsockname()[1]
    public_url = f"http://localhost:{settings.gateway_port}"
    return standalone_settings(free_port, settings.data_dir).model_copy(update={"public_url": public_url})


@contextmanager
def locking_data_folder(data: Path, address: str, mode: int = 0o777) -> Iterator[None]:
    """Locks the data folder for this process.

    Two services on one folder would each think that nobody else works on its images.

    Args:
        address: the URL at which other commands may use this process's service, or "" if they may not.
        mode: the permissions of a new folder.

    Raises WrongConfiguration if another process uses the folder.
    """
    check_safe_to_open(data)
    try:
        data.mkdir(mode, parents=True, exist_ok=True)
        lock = (data / LOCK).open("a", encoding="utf-8")
    except OSError as error:
        raise WrongConfiguration("--data", f"cannot use {data}: {error.strerror}") from None
    with lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise _in_use_error(data) from None
        # Skip the write if the address is unchanged, so that a restart also works on a full disk.
        if (data / LOCK).read_text(encoding="utf-8") != address:
            lock.truncate(0)
            lock.write(address)
            lock.flush()
        yield


def _in_use_error(data: Path) -> WrongConfiguration:
    address = service_using(data)
    if address:
        problem = f"{data} is in use by the service at {address}. Use that one"
    else:
        problem = f"{data} is in use by another process. Wait until it has ended"
    return WrongConfiguration("--data", f"{problem}, or choose another folder")


def check_safe_to_open(data: Path) -> None:
    """Checks that the data folder is safe to open.

    Raises WrongConfiguration if SQLite is too old, or if opening the folder would lose images.

    Call this before the process connects to the database. The check opens and closes the database's file, which would
    release the locks of an existing connection.
    """
    check_version()
    database = data / DATABASE
    if _exists(data / UNFINISHED_BACKUP):
        raise WrongConfiguration("--data", f"{data} is an unfinished backup. Run `backup` again, or use another one")
    if not _exists(database):
        backups = sorted(data.glob(f"{DATED_BACKUP}/{DATABASE}"))
        if backups:
            latest = backups[-1].parent
            raise WrongConfiguration("--data", f"{data} holds several backups. Use one of them, such as {latest}")
    if has_foreign_log(database):
        raise WrongConfiguration(
            "--data",
            f"{database} is a backup, "
            "but the log beside it belongs to the database that it replaced, and would corrupt it. "
            f"Stop the server if it runs. Then remove {database}-wal and {database}-shm, and try again",
        )


def _exists(path: Path) -> bool:
    return os.path.exists(path)  # noqa: PTH110 - Path.exists raises an error for a folder that can't be read


def is_locked(data: Path) -> bool:
    """Returns whether any process holds the data folder's lock."""
    return service_using(data) is not None


def service_using(data: Path) -> str | None:
    """Returns the address of the service that holds the data folder's lock, or None if the folder isn't locked.

    The address is "" if the lock's holder serves no other commands, as with the temporary service of `push`.
    """
    try:
        with (data / LOCK).open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return (data / LOCK).read_text(encoding="utf-8")
    except OSError:
        pass  # There is no readable lock file.
    return None
