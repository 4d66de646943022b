"""Gives searches an index of trigrams.

Only triggers write `image_texts`, and they follow earlier programs too.

Revision 0082 changes what they write, and has that SQL.

Where the database has no trigrams, the table stays empty. common/adapters/sql/images/listing/search_index.py reads it.
"""
# ruff: noqa: S608 - all SQL is put together from constants

from types import ModuleType
from uuid import UUID

import sqlalchemy as sa
from alembic import context, op

from common.observability.telemetry import log
from migrations import online

revision = "0044"
down_revision = "0043"

_METADATA = r"replace(replace(NEW.metadata_json, '\\', '\u005c'), '\u0000', '\u0020')"
_POSTGRES_ALT = f"""CASE WHEN strpos(NEW.metadata_json, '"alt"') > 0 THEN CAST({_METADATA} AS json) ->> 'alt' END"""
_SQLITE_ALT = f"CASE WHEN json_valid(NEW.metadata_json) THEN json_extract({_METADATA}, '$.alt') END"
_TEXT = (
    "NEW.filename || ' ' || coalesce(NEW.key, NEW.trashed_key, '') || ' ' "
    "|| coalesce(NEW.tags, '') || ' ' || coalesce({}, '')"
)
# From revision 0071 on.
_EMBEDDED = " || coalesce(' ' || nullif(NEW.embedded, ''), '')"
# `stored_form` and `compared_name`. The second case covers `stacked_marks`, which depends on Python's version.
_POSTGRES_FORMS = (
    r"""CASE WHEN octet_length(given) = length(given) THEN upper(given)
    WHEN given ~ '[^\x01-\u02ff\u0400-\u0482\u0e01-\u0e30\u3041-\u3096\u30a0-\u30ff\u4e00-\u9fa5\uac00-\ud7a3]{31}"""
    r"""|[\ufdfa\ufdfb]'
    THEN NULL
    ELSE translate(replace(replace(replace(upper(normalize(regexp_replace(
        normalize(replace(given, chr(180), ''''), NFKD),
        '[\u0300-\u036f\u1ab0-\u1aff\u1dc0-\u1dff\ufe20-\ufe2f\u0591-\u05bd\u05c1\u05c2\u064b-\u0652]+', '', 'g'
    )) COLLATE "und-x-icu"), U&'\1e9e', 'SS'), U&'\00c6', 'AE'), U&'\0152', 'OE'),
    U&'\00d8\0141\0110\0126\2018\2019\02bc\2032', 'OLDH' || repeat('''', 4))
    || ' ' || replace(upper(normalize(lower(filename COLLATE "und-x-icu"))), U&'I\0307', 'I') END"""
)
_IS_ASCII = "length(CAST(given AS blob)) = length(given)"
_WATCHED = ("owner", "filename", "key", "trashed_key", "tags", "metadata_json", "deleted")
_TRIGGERS = ("images_texts_added", "images_texts_changed", "images_texts_removed")
# A dump names the extension's schema, and other databases usually have it in `public`.
_EXTENSIONS = (
    "IF has_schema_privilege('public', 'USAGE') THEN CREATE EXTENSION IF NOT EXISTS pg_trgm SCHEMA public; END IF",
    "CREATE EXTENSION IF NOT EXISTS pg_trgm",
)
_IF_ALLOWED = """DO $$ BEGIN {};
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN RAISE; WHEN OTHERS THEN NULL; END $$"""
_ITS_SCHEMA = """
    SELECT CAST(CAST(extnamespace AS regnamespace) AS text) FROM pg_extension, pg_collation WHERE extname = 'pg_trgm'
    AND has_schema_privilege(extnamespace, 'USAGE') AND collname = 'und-x-icu' AND getdatabaseencoding() = 'UTF8'"""
_MAY_BUILD = """
    SELECT pg_has_role(relowner, 'USAGE') AND has_schema_privilege(relnamespace, 'CREATE')
    AND current_setting('transaction_read_only') = 'off' FROM pg_class WHERE oid = to_regclass('image_texts')"""
_FTS = (
    "fts5(forms, content=image_texts, content_rowid=number, "
    "tokenize='trigram case_sensitive 1', detail=none, columnsize=0)"
)


def upgrade() -> None:
    keys = "number integer, image_id uuid PRIMARY KEY"
    if not online.is_postgres():
        keys = "number integer PRIMARY KEY, image_id char(32) NOT NULL UNIQUE"
    if not online.has_table("image_texts"):
        op.execute(f"CREATE TABLE image_texts ({keys}, owner text NOT NULL, forms text, given text)")
        op.execute("CREATE INDEX image_texts_unknown ON image_texts (forms) WHERE forms IS NULL")
    (_index_postgres if online.is_postgres() else _index_sqlite)()


def build_missing_index() -> None:
    """`migrate` calls this after the last revision if there is no valid index, so it must also fit later revisions."""
    if not online.is_postgres():
        downgrade()
        upgrade()
        if not online.has_table("image_trigrams"):
            log.warning("searches get no index, because this SQLite lacks FTS5")
    elif not op.get_bind().scalar(sa.text(_MAY_BUILD)):
        log.warning("searches get no index until the tables' owner runs `migrate` on the primary server")
    elif not _index_postgres():
        log.warning(
            "searches get no index, which needs the extension pg_trgm, a server with ICU, and a database in UTF8"
        )


def _index_postgres() -> bool:
    for statement in _EXTENSIONS:
        op.execute(_IF_ALLOWED.format(statement))
    schema = "public" if context.is_offline_mode() else op.get_bind().scalar(sa.text(_ITS_SCHEMA))
    if schema is None:
        return False
    # The triggers come first. They cover every text that changes while the existing ones are copied.
    if context.is_offline_mode() or not op.get_bind().scalar(
        sa.text("SELECT to_regproc('images_texts_added') IS NOT NULL")
    ):
        create_triggers(since_0082=_has_words())
    online.in_batches("images", _copy_texts)
    # Each search reads all pending entries, so their list is kept short (in kB).
    column = sa.text(f"forms {schema}.gin_trgm_ops")
    options = {"gin_pending_list_limit": 512}
    online.create_index("image_trigrams", "image_texts", [column], postgresql_using="gin", postgresql_with=options)
    with online.outside_transaction():
        op.execute("ANALYZE image_texts")
    return True


def _copy_texts(first: UUID, last: UUID) -> None:
    # Without the lock, the text of an image that is deleted meanwhile would stay.
    insert = insert_texts("FROM images AS NEW", "AND id BETWEEN :first AND :last FOR SHARE", since_0082=_has_words())
    op.get_bind().execute(sa.text(insert), {"first": first, "last": last})


def _index_sqlite() -> None:
    try:
        op.execute(f"CREATE VIRTUAL TABLE image_trigrams USING {_FTS}")
    except sa.exc.OperationalError as error:
        if "no such" not in str(error.orig):
            raise
        return
    since_0082 = _has_words()
    create_triggers(since_0082=since_0082)
    op.execute(insert_texts("FROM images AS NEW", since_0082=since_0082))
    normalize_on_sqlite()
    if since_0082:
        op.execute(_tidy_forms().ADD_COPY_ON_SQLITE)
    op.execute("INSERT INTO image_trigrams (image_trigrams) VALUES ('rebuild')")
    add = "INSERT INTO image_trigrams (rowid, forms) SELECT NEW.number, NEW.forms WHERE NEW.forms NOTNULL;"
    remove = (
        "INSERT INTO image_trigrams (image_trigrams, rowid, forms) "
        "SELECT 'delete', OLD.number, OLD.forms WHERE OLD.forms NOTNULL;"
    )
    for event, body in {"insert": add, "update": remove + add, "delete": remove}.items():
        op.execute(f"CREATE TRIGGER image_texts_{event} AFTER {event} ON image_texts BEGIN {body} END")


def normalize_on_sqlite() -> None:
    forms = "stored_form(given) || ' ' || (SELECT compared_name(filename) FROM images WHERE id = image_id)"
    op.execute(f"UPDATE image_texts SET forms = {forms}, given = NULL WHERE forms IS NULL")


def insert_texts(source: str = "", batch: str = "", *, since_0082: bool) -> str:
    """On SQLite, it calls no function of ours, so that any program can still write to the file."""
    rows = select_texts(source, batch, since_0082=since_0082)
    if not online.is_postgres():
        return f"INSERT INTO image_texts (image_id, owner, forms, given) {rows}"
    forms = _tidy_forms().WITH_COPY_ON_POSTGRES if since_0082 else "forms"
    return f"""
    INSERT INTO image_texts (image_id, owner, forms) SELECT id, owner, {forms}
    FROM ({rows} OFFSET 0) AS normalized ON CONFLICT DO NOTHING"""


def select_texts(source: str, batch: str, *, since_0082: bool) -> str:
    """Selects the `id`, `owner` and `forms` of images, and on SQLite also `given`."""
    alt = _POSTGRES_ALT if online.is_postgres() else _SQLITE_ALT
    text = _TEXT.format(alt) + (_EMBEDDED if _has_embedded() else "")
    if since_0082:
        text = _tidy_forms().joined_texts(alt)
    if online.is_postgres():
        text = f'({text}) COLLATE "C"'
        values = f"{_POSTGRES_FORMS} AS forms"
        end = "OFFSET 0) AS texts"
    else:
        end = "LIMIT -1 OFFSET 0)"
        values = (
            f"CASE WHEN {_IS_ASCII} THEN upper(given) END AS forms, CASE WHEN NOT {_IS_ASCII} THEN given END AS given"
        )
    return f"""SELECT id, owner, {values}
    FROM (SELECT NEW.id AS id, NEW.owner AS owner, NEW.filename AS filename,
    {text} AS given
    {source} WHERE {_is_image()} {batch} {end}"""


def _tidy_forms() -> ModuleType:
    return context.script.get_revision("0082").module


def _has_words() -> bool:
    return online.has_column("images", "embedded_words")


def _has_further_rows() -> bool:
    """Until revision 0061, `images` also has a row for each further rendition."""
    return not online.has_table("renditions")


def _has_embedded() -> bool:
    return online.has_column("images", "embedded")


def _is_image() -> str:
    return "NEW.upload_id IS NULL AND NOT NEW.deleted" if _has_further_rows() else "NOT NEW.deleted"


def create_triggers(*, since_0082: bool = False) -> None:
    """Revisions 0061, 0071 and 0082 call this too, for their new columns."""
    watched: tuple[str, ...] = (*_WATCHED, "upload_id") if _has_further_rows() else _WATCHED
    facts = ["embedded"] if _has_embedded() else []
    if since_0082:
        facts = ["embedded", "embedded_words"]
    add = insert_texts(since_0082=since_0082) + ";"
    if since_0082 and not online.is_postgres():
        add += f"{_tidy_forms().ADD_COPY_ON_SQLITE} AND image_id = NEW.id;"
    remove = "DELETE FROM image_texts WHERE image_id = OLD.id;"
    differs = "IS DISTINCT FROM" if online.is_postgres() else "IS NOT"
    changes = [f"OLD.{name} {differs} NEW.{name}" for name in watched]
    # Most photos have only a date, which adds no text.
    changes += [f"coalesce(OLD.{name}, '') <> coalesce(NEW.{name}, '')" for name in facts]
    is_changed = " OR ".join(changes)
    cases = (
        ("INSERT", _is_image(), add),
        (f"UPDATE OF {', '.join([*watched, *facts])}", is_changed, remove + add),
        ("DELETE", _is_image().replace("NEW", "OLD"), remove),
    )
    for name, (event, condition, body) in zip(_TRIGGERS, cases, strict=True):
        trigger = f"CREATE TRIGGER {name} AFTER {event} ON images FOR EACH ROW WHEN ({condition})"
        if online.is_postgres():
            # A session keeps the plan that it made while the table was small, which would read all of it.
            kind = "RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
            op.execute(f"CREATE FUNCTION {name}() {kind} AS $$ BEGIN {body} RETURN NULL; END $$")
            op.execute(f"{trigger} EXECUTE FUNCTION {name}()")
        else:
            op.execute(f"{trigger} BEGIN {body} END")


def drop_triggers() -> None:
    for name in _TRIGGERS:
        op.execute(
            f"DROP FUNCTION IF EXISTS {name}() CASCADE" if online.is_postgres() else f"DROP TRIGGER IF EXISTS {name}"
        )


def downgrade() -> None:
    """Keeps the extension, which others may use."""
    drop_triggers()
    op.drop_table("image_texts")
    op.execute("DROP TABLE IF EXISTS image_trigrams")
