"""A Library with images of two renditions, for tests of remakes."""

from dataclasses import replace
from datetime import timedelta
from hashlib import sha256
from unittest.mock import patch

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.usecases.finish_deletion import finish_due_deletions
from common.usecases.free_results import delete_expired_results
from gateway.images.add_rendition import add_named_rendition, add_rendition, further_rendition
from tests.support.worlds.remakes import Library
from tests.support.worlds.world import DISPATCH, RENDITIONS
from worker.jobs.dispatch_due import dispatch_due

# The upload's two renditions are named after their first steps.
A = "resize:10"
B = "resize:20"
C = "resize:30"


class Shelf(Library):
    async def stored(self, first=A):
        image = await self.submit(replace(self.upload, processing=parse(first), further=(B,)))
        await self.work()
        return await self.images.get(image.id)

    async def add(self, image, name, steps):
        if name:
            return await add_named_rendition(self.ports, image, name, parse(steps), Priority.NORMAL, RENDITIONS)
        job = further_rendition(image, parse(steps), RENDITIONS, Priority.HIGH, AskedBy.LINK)
        return await add_rendition(self.ports, job, None, RENDITIONS)

    async def drain(self):
        """Works until nothing is left, as if every lease and pause had ended."""
        for _ in range(20):
            await self.work()
            if not await self.images.make_all_due():
                return
            await dispatch_due(self.ports, Tally(), DISPATCH)
            await finish_due_deletions(self.ports)
        pytest.fail("a job never ends")

    async def steps(self, image):
        return {name: each.processing for name, each in (await self.images.get(image.id)).named().items()}

    async def pictures(self):
        """Returns the steps of all results by their keys, after checking their bytes."""
        jobs = [row.job for row in await self.images.scan(None, 100) if row.result]
        for job in jobs:
            content = self.results()[job.rendition.result.key]
            assert (sha256(content).hexdigest(), job.rendition.processing.encode() in content) == (
                job.rendition.result.sha256,
                True,
            )
            assert job.rendition.result.key.startswith(f"{job.id}/")
        return {job.rendition.result.key: job.rendition.processing for job in jobs}

    async def events(self):
        return list((await self.images.execute(select(EVENTS.c.type).order_by(EVENTS.c.position))).scalars())

    async def an_hour_later(self):
        with patch("common.usecases.free_results.KEEP_RETIRED_FOR", timedelta(0)):
            await delete_expired_results(self.ports)
