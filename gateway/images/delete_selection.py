"""Trash or delete the images that have a tag or lie in a folder, a page at a time.

Each image goes as it does by its own request, with the same events and audit entries. Those that are only found through
it go first, so the same call finishes one that was cut short. An image on hold can be trashed, but not deleted.

A slot of `searches`, `reads` or `changes` is held for one step only, so other requests get their turn in between.
"""

from dataclasses import dataclass, replace
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.change import Change
from common.domain.images.image import Image, Upload
from common.domain.images.image_keys import with_labels
from common.domain.images.image_selection import ImageSelection
from common.domain.images.key_state import EarlierVersion
from common.errors import ImageNotFound, OnHold
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image

# Each takes a transaction and some requests to the object store, and a call should end within seconds.
# Earlier versions and waiting replacements count too.
MAX_IMAGES = 200


@dataclass(slots=True)
class Progress:
    """How many images a page has taken, how many it has skipped as `held`, and the next page's `before`, if any."""

    images: int = 0
    held: int = 0
    last: UUID | None = None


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
        progress = Progress()
        for image_id in image_ids:
            # Read only now, because it may have been changed, or have gone with another image.
            async with self.limits.reads.slot(self.caller.payer):
                group = await self._group_of(image_id, for_trash=not forever and not dry_run)
            if group is None:
                continue
            held = [each for each in group.members if forever and each.hold]
            members = [each for each in group.members if not (forever and each.hold)]
            room = MAX_IMAGES - progress.images
            size = self._count(group, members) if dry_run else len(members)

            if forever and not dry_run:
                await self._delete(members[:room], progress)
                if size > room:
                    return replace(progress, last=_position_at(image_id))
            elif progress.images and size > room:
                return replace(progress, last=_position_at(image_id))
            else:
                progress.images += size if dry_run else await self._trash(group)
            progress.held += self._count(group, held)
        return replace(progress, last=image_ids[-1] if len(image_ids) == MAX_IMAGES else None)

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

    def _count(self, group: _Group, members: list[Upload]) -> int:
        """Counts these members, except those that match by themselves, and so are counted in a group of their own."""
        return sum(each.id == group.image.id or not self.selection.matches(each) for each in members)

    async def _delete(self, images: list[Upload], progress: Progress) -> None:
        for each in images:
            try:
                async with self.limits.changes.slot(self.caller.payer):
                    await delete_image(self.ports, self.caller, each.id)
            except ImageNotFound:
                continue
            except OnHold:  # since it was read
                progress.held += 1
            else:
                progress.images += 1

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
