"""Trashes, restores and moves images."""

from common.domain.images.change import Change
from tests.contract.keyed_images import end, replacing

OTHER = "archive/red.jpg"
TRASH = Change(trashed=True)
RESTORE = Change(trashed=False)


def to(key, **more):
    return Change(key=key, sets_key=True, **more)


async def change(images, image, wanted):
    return (await images.change(image.id, "alice", wanted)).image


async def replaced(images, content):
    image = await replacing(images, content)
    await end(images, image)
    return image
