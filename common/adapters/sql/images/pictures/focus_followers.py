"""Queues the jobs that keep an image's crops at its focus, in the transaction that has changed the focus."""

from collections.abc import Set
from datetime import timedelta
from uuid import UUID

from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.adding.owner_limits import check_quota
from common.adapters.sql.images.pictures.edit_writer import EditWriter
from common.adapters.sql.images.pictures.remakes import LOCKING_IMAGE, LOCKING_RENDITIONS, to_edit
from common.domain.images.focus_followers import Room, follow_focus
from common.domain.images.image_edit import ImageEdit
from common.errors import QuotaExceeded


async def queue_followers(
    db: Database, connection: AsyncConnection, image_id: UUID, room: Room, closed_marks: Set[UUID] = frozenset()
) -> ImageEdit:
    """Does `follow_focus` to a locked image. The jobs are due at once, so the dispatcher sends missing messages.

    Raises TooManyRenditions, RemakePending and QuotaExceeded.
    """
    of_image = {"of_image": image_id}
    image_row = (await connection.execute(LOCKING_IMAGE, of_image)).mappings().one()
    rendition_rows = (await connection.execute(LOCKING_RENDITIONS, of_image)).mappings().all()
    edit = to_edit(image_row, rendition_rows, db.now())
    follow_focus(edit, room.max_renditions, closed_marks)

    if edit.more_bytes:
        try:
            await check_quota(connection, edit.upload.owner, edit.more_bytes, room.max_stored_bytes)
        except QuotaExceeded as error:
            error.detail = "The quota has no room for the crops at the new focus. Delete some images first."
            raise
    for statement, parameters in EditWriter(db).writes(edit, timedelta(0)):
        await statement.one(connection, parameters)
    return edit
