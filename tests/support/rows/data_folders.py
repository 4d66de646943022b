"""A server's data folder, which use cases fill without a server."""

import asyncio
import sqlite3
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

from common.adapters.files.store import FileBlobStore
from common.domain.images.image import Priority
from common.domain.sources.variant import VariantId, VariantUse
from gateway.images.delete_image import delete_image
from gateway.images.remake_rendition import remake_rendition
from tests.support.servers.databases import opened, sqlite_database
from tests.support.worlds.world import ALICE, RENDITIONS, World

LINK_KEY = "5e" * 32


class DataFolder:
    def __init__(self, path):
        self.path = path
        path.mkdir()
        self._url = sqlite_database(path)
        (path / "link.key").write_text(f"{LINK_KEY}\n")
        (path / "serve.json").write_text('{"public_url": "http://localhost", "storage_type": "local"}')

    def run(self, work):
        """Awaits `work(world, ports)`."""

        async def session():
            world = World(self.path.parent)
            async with opened(self._url) as stores:
                return await work(world, replace(world.ports, **stores.ports, blobs=FileBlobStore(self.path / "blobs")))

        return asyncio.run(session())

    def add(self, content, *, is_processed=True):
        async def work(world, ports):
            image = await world.submit(world.upload_of(content), ports)
            if is_processed:
                await world.process(image, ports)
            return image.id

        return self.run(work)

    def remake(self, image_id, *, is_processed=True):
        async def work(world, ports):
            image = await ports.images.get(image_id)
            await remake_rendition(ports, image, "default", None, Priority.NORMAL, RENDITIONS)
            if is_processed:
                await world.process(image, ports)

        self.run(work)

    def add_lost_copy(self, content):
        """Adds a source's copy with a size, as a power loss may leave them.

        The original is cut, and the size is missing.
        """
        image_id = self.add(content)
        query(
            self.path,
            "UPDATE images SET copy_checked_at = created_at, copy_validator = '', by_source = 1 WHERE id = ?",
            image_id.hex,
        )
        query(self.path, "UPDATE renditions SET by_source = 1 WHERE image_id = ?", image_id.hex)
        (self.path / f"blobs/raw-images/{image_id}").write_bytes(b"")
        next((self.path / f"blobs/processed-images/{image_id}").iterdir()).unlink()
        return image_id

    def add_variant(self, image_id, processing, content):
        """Records a variant.

        With None, its object is lost.
        """
        variant = VariantId.of(image_id, processing)
        self.run(lambda _, ports: ports.variants.record("shop", {variant: VariantUse(7, datetime.now(UTC))}, 1, 10))
        if content is not None:
            (self.path / "blobs/processed-images" / variant.key).write_bytes(content)
        return variant

    def delete(self, image_id):
        self.run(lambda _, ports: delete_image(ports, ALICE, image_id))


def query(folder, statement, *parameters):
    with closing(sqlite3.connect(folder / "images.db", isolation_level=None)) as connection:
        return connection.execute(statement, parameters).fetchall()


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
