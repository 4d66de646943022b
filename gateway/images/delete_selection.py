"""Trash or delete the images that have a tag or lie in a folder, a page at a time.

Each image goes as it does by its own request, with the same events and audit entries. Those that are only found through
it go first, so the same call finishes one that was cut short.

A slot of `searches`, `reads` or `changes` is held for one step only, so other requests get their turn in between.
"""

from contextlib import suppress
from dataclasses import dataclass
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.change import Change
from common.domain.images.image import Image, Upload
from common.domain.images.image_keys import with_labels
from common.domain.images.image_selection import ImageSelection
from common.domain.images.key_state import EarlierVersion
from common.errors import ImageNotFound
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image

# Each takes a transaction and some requests to the object store, and a call should end within seconds.
# Earlier versions and waiting replacements count too.
MAX_IMAGES = 200


@dataclass(frozen=True, slots=True)
class Progress:
    """How many images a page had, and the next page's `before` if more may follow."""

    images: int
    last: UUID | None


@dataclass(frozen=True, slots=True)
class _Group:
    """A matching image, and those that go with it."""

    image: Image
    replacements: list[Upload]
    versions: list[Upload]

    @property
    def members(self) -> list[Upload]:
        """Returns all in the order of their deletion.

        Versions are found through a chain that begins at the image. Its far ends go first, so that the next call still
        finds the rest.
        """
        by_age = sorted(self.versions, key=lambda version: version.id)
        older = [each for each in by_age if each.id < self.image.id]
        newer = [each for each in by_age if each.id > self.image.id]
        return [*self.replacements, *older, *reversed(newer), self.image]


@dataclass(frozen=True, slots=True)
class SelectionDeleter:
    ports: Ports
    limits: WorkLimits
    caller: Principal
    selection: ImageSelection

    async def run_page(self, before: UUID | None, *, forever: bool, dry_run: bool) -> Progress:
        """Takes up to MAX_IMAGES images.

        A picture is trashed or counted together with its versions. If they are too many for any page, they get one
        for themselves.

        Raises Unavailable. What was done until then stays done.
        """
        with self.limits.paid_by(self.caller.payer):
            image_ids = await self.ports.catalog.candidate_ids(self.selection, before=before, limit=MAX_IMAGES)
        images = 0
        for image_id in image_ids:
            # Read only now, because it may have been changed, or have gone with another image.
            async with self.limits.reads.slot(self.caller.payer):
                group = await self._group_of(image_id, for_trash=not forever and not dry_run)
            if group is None:
                continue
            room = MAX_IMAGES - images
            size = self._count(group) if dry_run else len(group.members)

            if forever and not dry_run:
                images += await self._delete(group.members[:room])
                if size > room:
                    return Progress(images, _position_at(image_id))
            elif images and size > room:
                return Progress(images, _position_at(image_id))
            else:
                images += size if dry_run else await self._trash(group)
        return Progress(images, image_ids[-1] if len(image_ids) == MAX_IMAGES else None)

    async def _group_of(self, image_id: UUID, *, for_trash: bool) -> _Group | None:
        """Returns None if the image doesn't match."""
        image = await self.ports.images.get(image_id)
        if image is None or not self.selection.matches(image):
            return None
        if for_trash:
            # An earlier version goes with its key's holder if that matches too, so that both are restored together.
            image = await self._matching_holder(image) or image
        return _Group(image, await self._replacements(image), await self._versions(image))

    async def _matching_holder(self, version: Image) -> Image | None:
        if not isinstance(version.key_state, EarlierVersion):
            return None
        holder = await self.ports.keys.by_key(version.owner, version.key_state.key)
        if holder is None or not self.selection.matches(holder):
            return None
        return await self.ports.images.get(holder.id)

    def _count(self, group: _Group) -> int:
        """Counts the image, and those that go with it but don't match by themselves."""
        return 1 + sum(not self.selection.matches(each) for each in [*group.replacements, *group.versions])

    async def _delete(self, images: list[Upload]) -> int:
        deleted = 0
        for each in images:
            with suppress(ImageNotFound):
                async with self.limits.changes.slot(self.caller.payer):
                    await delete_image(self.ports, self.caller, each.id)
                deleted += 1
        return deleted

    async def _trash(self, group: _Group) -> int:
        trashed = 0
        for each in [*group.replacements, group.image]:
            trashed += await self._trash_with_versions(each.id)
        return trashed

    async def _trash_with_versions(self, image_id: UUID) -> int:
        image = await self.ports.images.get(image_id)
        if image is None or image.is_trashed:
            return 0
        try:
            await change_image(self.ports, self.limits, self.caller, image, Change(trashed=True))
        except ImageNotFound:
            return 0
        return 1 + len(await self.ports.keys.trashed_with(image_id))

    async def _versions(self, image: Image) -> list[Upload]:
        versions = await self.ports.keys.earlier_versions(image)
        return [each for each in versions if self.selection.with_trash or not each.is_trashed]

    async def _replacements(self, image: Upload) -> list[Upload]:
        """Returns the uploads that wait for the image's key, and would match once they have taken over its tags."""
        if image.key is None:
            return []
        waiting = await self.ports.keys.waiting_uploads(image.owner, image.key)
        return [each for each in waiting if self.selection.matches(with_labels(each, image))]


def _position_at(image_id: UUID) -> UUID:
    """Returns the `before` of a page that begins with this image."""
    return UUID(int=image_id.int + 1)
