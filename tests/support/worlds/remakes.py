"""A World on a real database, because the fake stores can't remake."""

from contextlib import asynccontextmanager
from dataclasses import replace

from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from common.ports.blob_store import Bucket
from gateway.images.remake_rendition import remake_rendition
from tests.support.servers.databases import opened, sqlite_database
from tests.support.worlds.world import RENDITIONS, ScriptedRenderer, World


class TellingRenderer(ScriptedRenderer):
    """A result's bytes end with its steps, and the renderer's `edition`."""

    edition = b""

    async def render(self, source, target, processing, *arguments, **how):
        return await super().render(
            source + b" " + processing.canonical.encode() + self.edition, target, processing, *arguments
        )


class Library(World):
    def __init__(self, folder, stores):
        super().__init__(folder)
        self.images, self.ports, self.renderer = stores, replace(self.ports, **stores.ports), TellingRenderer()

    async def remake(self, image, name, steps=None, priority=Priority.NORMAL, policy=RENDITIONS):
        return await remake_rendition(self.ports, image, name, steps and parse(steps), priority, policy)

    def results(self):
        return {key: content for (bucket, key), content in self.blobs.objects.items() if bucket is Bucket.PROCESSED}


@asynccontextmanager
async def library(folder):
    async with opened(sqlite_database(folder)) as stores:
        yield Library(folder, stores)
