"""A Library on which commands for many images run beside a worker."""

import asyncio

from cli.pictures.renditions.plans import carry_out
from cli.pictures.renditions.report import Report
from cli.pictures.renditions.selection import Selection
from cli.pictures.renditions.verify_files import Verification
from common.ports.blob_store import Bucket
from tests.support.worlds.remakes import Library
from tests.support.worlds.world import STALE


class Operated(Library):
    async def stored(self, thumb="resize:10"):
        image = await self.submit()
        if thumb:
            await self.remake(image, "thumb", thumb)
        await self.work()
        return await self.images.get(image.id)

    def report(self):
        self.lines = []
        return Report(self.lines.append, self.lines.append)

    async def beside_worker(self, command):
        async with asyncio.timeout(90):
            running = asyncio.create_task(command)
            while not (await asyncio.wait([running], timeout=0.01))[0]:
                await self.work()
        running.result()

    async def apply(self, plan):
        await self.beside_worker(carry_out(self.ports, plan, Selection(), report := self.report()))
        return report.done, report.unchanged, len(report.skipped), len(report.failed)

    async def verify(self, *, reads_data=True, repairs=False):
        found = Verification(self.ports, self.report(), STALE, reads_data=reads_data, raw_folder="raw-images/")
        await self.beside_worker(found.run(Selection(), repairs=repairs))
        return found.damaged[Bucket.RAW], found.damaged[Bucket.PROCESSED]
