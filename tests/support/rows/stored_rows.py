"""Reads and writes the rows of images and jobs, for what no port does. Tests need not know which table has them."""

from sqlalchemy import delete, insert, select, update

from common.adapters.sql.accounts.tables import TICKETS
from common.adapters.sql.images.tables import IMAGES, IS_COPY, RENDITIONS
from common.domain.ids import uuid7

# For a connection of asyncpg.
LOCK_JOB = "SELECT id FROM renditions WHERE id = $1 FOR UPDATE"
# A rendition's status, as an expression of SQL.
STATUS = "coalesce(outcome, CASE state WHEN 'new' THEN 'uploaded' WHEN 'running' THEN 'processing' ELSE 'queued' END)"
# The assignments that end a job.
END_JOB = (
    "state = NULL, account = NULL, urgency = NULL, turn = NULL, due_at = NULL, queued_at = NULL, reserved_bytes = 0"
)
DELETE_ALL_IMAGES = "DELETE FROM renditions; DELETE FROM images"


async def lock_job(connection, job_id):
    await connection.execute(select(RENDITIONS.c.id).where(RENDITIONS.c.id == job_id).with_for_update())


async def lock_image(connection, image_id):
    await connection.execute(select(IMAGES.c.id).where(IMAGES.c.id == image_id).with_for_update())


async def set_image_columns(store, image_id, **columns):
    await store.execute(update(IMAGES).where(IMAGES.c.id == image_id).values(columns))


async def set_job_columns(store, job_id, **columns):
    await store.execute(update(RENDITIONS).where(RENDITIONS.c.id == job_id).values(columns))


async def job_columns(store, job_id, *names):
    return tuple((await store.execute(select(*RENDITIONS.c[names]).where(RENDITIONS.c.id == job_id))).one())


async def set_ticket_columns(store, **columns):
    """Changes every ticket."""
    await store.execute(update(TICKETS).values(columns))


async def age_copies(store, age):
    """Lets the origin's last response for each copy be older."""
    copies = await store.execute(select(IMAGES.c.id, IMAGES.c.copy_checked_at).where(IS_COPY))
    for image_id, checked_at in copies.all():
        await set_image_columns(store, image_id, copy_checked_at=checked_at - age)


async def forget_messages(store):
    """Makes every queued job wait for its retry, with no message in a queue."""
    has_message = RENDITIONS.c.state.in_(["queued", "offered"])
    await store.execute(update(RENDITIONS).where(has_message).values(state="delayed", queued_at=None, turn=None))


async def take_out(store, image_id):
    """Removes an image as if it had never been stored, and returns what `put_back` needs."""
    of_image = RENDITIONS.c.image_id == image_id
    image_row = await _row_of(store, image_id)
    rendition_rows = [dict(row) for row in (await store.execute(select(RENDITIONS).where(of_image))).mappings()]
    await store.execute(delete(RENDITIONS).where(of_image))
    await store.execute(delete(IMAGES).where(IMAGES.c.id == image_id))
    return image_row, rendition_rows


async def put_back(store, taken):
    image_row, rendition_rows = taken
    await store.execute(insert(IMAGES).values(image_row))
    for row in rendition_rows:
        await store.execute(insert(RENDITIONS).values(row))


async def add_twins(store, image_id, count):
    """Repeats an image without renditions or a key under new ids, much faster than uploads would."""
    row = await _row_of(store, image_id)
    async with store.transaction() as connection:
        await connection.execute(insert(IMAGES), [row | {"id": uuid7()} for _ in range(count)])


async def _row_of(store, image_id):
    return dict((await store.execute(select(IMAGES).where(IMAGES.c.id == image_id))).mappings().one())
