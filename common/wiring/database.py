"""Composes the stores on the database, and migrates it."""

from pathlib import Path
from typing import TYPE_CHECKING

from common.config.settings import Settings
from common.ports import Stores

if TYPE_CHECKING:
    from common.adapters.sql.connections.database import Database


def sql_stores(database: Database, *, keeps_audit: bool = True, remembers_names: bool = True) -> Stores:
    """Composes the stores on one database.

    The caller closes the database.
    """
    from common.adapters.sql.accounts import api_keys, audit, names, tickets
    from common.adapters.sql.accounts.quotas import QuotaStore
    from common.adapters.sql.accounts.store import AccountStore
    from common.adapters.sql.events import log, webhooks
    from common.adapters.sql.health import DatabaseHealth
    from common.adapters.sql.images import embedded
    from common.adapters.sql.images.adding.owner_limits import OwnerLimiter
    from common.adapters.sql.images.changing.originals import OriginalStore
    from common.adapters.sql.images.changing.retention import RetentionStore
    from common.adapters.sql.images.hiding import hidden_files
    from common.adapters.sql.images.keys import image_keys
    from common.adapters.sql.images.listing import catalog
    from common.adapters.sql.images.pictures import remakes, renditions
    from common.adapters.sql.images.store import ImageStore
    from common.adapters.sql.jobs import dispatch, reports, upkeep
    from common.adapters.sql.jobs.mark_queued import PublishedBatch
    from common.adapters.sql.jobs.store import JobStore
    from common.adapters.sql.ownership import Ownership
    from common.adapters.sql.sources import paths
    from common.adapters.sql.sources.variants import VariantStore

    limiter = OwnerLimiter(database)
    published = PublishedBatch(database)
    return Stores(
        images=ImageStore(database, limiter, published),
        originals=OriginalStore(database),
        retention=RetentionStore(database),
        renditions=renditions.RenditionStore(database, limiter),
        remakes=remakes.RemakeStore(database),
        embedded=embedded.EmbeddedStore(database),
        variants=VariantStore(database),
        keys=image_keys.ImageKeyStore(database),
        hidden_files=hidden_files.HiddenFileStore(database),
        paths=paths.PathStore(database),
        catalog=catalog.Catalog(database, published),
        jobs=JobStore(database),
        dispatch=dispatch.DispatchStore(database, published),
        tickets=tickets.TicketStore(database),
        events=log.EventLog(database),
        webhooks=webhooks.WebhookStore(database),
        upkeep=upkeep.Upkeep(database),
        ownership=Ownership(database),
        health=DatabaseHealth(database),
        api_keys=api_keys.ApiKeyStore(database),
        accounts=AccountStore(database),
        quotas=QuotaStore(database),
        reports=reports.ReportStore(database),
        audit=audit.AuditLog(database, is_on=keeps_audit, keeps_picture_names=remembers_names),
        names=names.NameStore(database, is_on=remembers_names),
    )


def configured_stores(settings: Settings, database: Database) -> Stores:
    """Returns `sql_stores`, with the audit trail and people's names switched off if the settings say so."""
    return sql_stores(database, keeps_audit=settings.audit_days > 0, remembers_names=settings.remember_names)


def database_url(settings: Settings) -> str:
    """Returns a URL for the SQL adapter: `sqlite:///PATH` in the one-process mode, else `postgresql://…`."""
    if settings.is_one_process:
        return f"sqlite:///{(settings.data_dir / 'images.db').absolute()}"
    return settings.postgres_url.get_secret_value()


def is_folder_outdated(settings: Settings) -> bool:
    """Returns whether DATA_DIR has a database that is older than this program."""
    from common.adapters.sql.connections.sqlite_files import revision_of
    from common.adapters.sql.schema.migrate import head_revision

    revision = revision_of(settings.data_dir / "images.db")
    return revision is not None and revision < head_revision()


def migrate_with_rollback_file(settings: Settings) -> Path | None:
    """Upgrades the database in DATA_DIR if it is older than this program.

    Returns its rollback file, unless it is new. Raises Unavailable or LaterMajorVersion.
    """
    from common.adapters.sql.connections.sqlite_files import check_room_to_rewrite, revision_of, save_rollback_file
    from common.adapters.sql.schema.major_version import is_of_earlier_major, refuse_later_major
    from common.adapters.sql.schema.migrate import head_revision

    database = settings.data_dir / "images.db"
    revision = revision_of(database)
    refuse_later_major(revision)
    if revision is not None and revision >= head_revision():
        return None
    if is_of_earlier_major(revision):
        check_room_to_rewrite(database)
    rollback_file = save_rollback_file(database, revision) if revision else None
    migrate(settings)
    return rollback_file


def migrate(settings: Settings) -> None:
    """Upgrades the database to this program's revision."""
    from common.adapters.sql.schema.migrate import upgrade

    upgrade(database_url(settings), settings.tls_ca_file)
