"""Unpacks the data that a release wrote."""

import asyncio
import json
import tarfile

from tests.e2e.conftest import migrate, own_services
from tests.support.released.record import LINK_KEYS, object_store
from tests.support.servers.databases import execute

MAKE_ALL_DUE = "UPDATE renditions SET due_at = now() WHERE due_at IS NOT NULL; UPDATE deletions SET due_at = now()"


def unpack(archive, folder):
    """Returns what the release saw."""
    with tarfile.open(archive) as packed:
        packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has none
        packed.extractall(folder)  # noqa: S202 - our own archives
    return json.loads((folder / "seen.json").read_text())


def restored(folder, settings, cleanup):
    """Puts the dump and the objects on the services, and returns the programs' environment."""
    services = cleanup.enter_context(own_services(settings, is_migrated=False))
    store = object_store(settings)
    asyncio.run(execute(services["POSTGRES_URL"], (folder / "database.sql").read_text(encoding="utf-8")))
    migrate(services)
    # The unfinished image has no message here. This skips the minutes until it gets another.
    asyncio.run(execute(services["POSTGRES_URL"], MAKE_ALL_DUE))
    for bucket in (folder / "objects").iterdir():
        for file in (path for path in bucket.rglob("*") if path.is_file()):
            store.fput_object(bucket.name, f"{services['S3_PREFIX']}/{file.relative_to(bucket)}", str(file))
    return services | LINK_KEYS
