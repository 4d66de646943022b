"""Gives an upload that asked for no rendition the placeholder of a later picture.

See common/domain/sources/variant.py.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from uuid import UUID

from sqlalchemy import Update, bindparam, func, select, update

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.conversions import placeholder_columns, to_images
from common.adapters.sql.images.locks import locking_free
from common.adapters.sql.images.rows import selecting_image, telling_jobs
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.jobs.states import OF_IMAGE
from common.domain.images.image import Image
from common.domain.images.rendition import ImageStatus, PictureFile
from common.domain.jobs.job import Job
from common.domain.processings.processing import parse
from common.domain.sources.variant import shows_whole_picture
from common.errors import Unavailable

_I = IMAGES.c
_R = RENDITIONS.c


class PlaceholderLender:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._lending = {is_whole: database.prepared(_lending(is_whole=is_whole)) for is_whole in (False, True)}
        image_ids = bindparam("of_images", type_=_I.id.type, expanding=True)
        self._locking_free = database.prepared(locking_free(select(_I.id).where(_I.id.in_(image_ids))))
        self._telling_jobs = database.prepared(telling_jobs(database))
        self._selecting = database.prepared(selecting_image(is_postgres=database.is_postgres))

    async def lend(self, job: Job, image_row: Row) -> list[Image]:
        """Returns the image if it has taken the placeholder of this completed job.

        `image_row` came with the completion, so an image that wants no placeholder takes no further statement.
        """
        if not image_row["is_original_only"] or image_row["placeholder_is_final"]:
            return []
        rendition = job.rendition
        if rendition.result is None or rendition.result.color is None:
            return []
        is_whole = shows_whole_picture(job.original, parse(rendition.processing), rendition.result)
        # The job is completed, whatever happens here. The next rendition tries again.
        with suppress(Unavailable):
            if is_whole or image_row["placeholder_color"] is None:
                return await self.lend_all({job.image_id: (is_whole, rendition.result)}, durable=True)
        return []

    async def lend_all(self, pictures: Mapping[UUID, tuple[bool, PictureFile]], *, durable: bool) -> list[Image]:
        """Gives each image its picture's placeholder where it needs one, and returns the images that took it."""
        images: list[Image] = []
        waiting = set(pictures)
        # locks.py says why only a single image may be waited for.
        if len(pictures) > 1:
            free_ids, images = await self._db.run(partial(self._lend_to_free, pictures), durable=durable)
            waiting -= free_ids
        for image_id in sorted(waiting):
            images += await self._db.run(partial(self._lend_to, image_id, pictures[image_id]), durable=durable)
        return images

    def _lend_to_free(self, pictures: Mapping[UUID, tuple[bool, PictureFile]]) -> Steps[tuple[set[UUID], list[Image]]]:
        """Returns the ids of the images that nobody else had locked, and those of them that took a placeholder."""
        free_ids = {row["id"] for row in (yield self._locking_free, {"of_images": list(pictures)})}
        images: list[Image] = []
        for image_id in sorted(free_ids):
            images += yield from self._lend_to(image_id, pictures[image_id])
        return free_ids, images

    def _lend_to(self, image_id: UUID, lent: tuple[bool, PictureFile]) -> Steps[list[Image]]:
        is_whole, picture = lent
        image = {"of_image": image_id}
        placeholder = placeholder_columns(picture.color, picture.thumbhash, is_final=is_whole)
        if not (yield self._lending[is_whole], image | placeholder):
            return []
        yield self._telling_jobs, image
        return to_images((yield self._selecting, image))


def _lending(*, is_whole: bool) -> Update:
    wants_it = _I.placeholder_is_final.is_not(True) if is_whole else _I.placeholder_color.is_(None)
    check_has_passed = select(_R.outcome.is_not_distinct_from(ImageStatus.COMPLETED)).where(_R.id == OF_IMAGE)
    is_completed = func.coalesce(check_has_passed.scalar_subquery(), True)
    return (
        update(IMAGES)
        .where(_I.id == OF_IMAGE, _I.is_original_only, ~_I.deleted, is_completed, wants_it)
        .values(version=_I.version + 1)
        .returning(_I.id)
    )
