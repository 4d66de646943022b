"""Requests for the pages of a stored document."""

from uuid import UUID

from cli.pictures.renditions.report import Report
from tests.support.api.gateway import ALICE

JSON = {"Accept": "application/json"}


class Document:
    """A stored PDF of three pages."""

    def __init__(self, world, image_id):
        self.world = world
        self.id = UUID(image_id)
        self.path = f"/api/v1/images/{image_id}"

    async def put(self, name, processing=None, headers=None, **body):
        body |= {"processing": processing} if processing else {}
        return await self.world.http.put(f"{self.path}/renditions/{name}", headers=ALICE | (headers or {}), json=body)

    async def delete(self, name):
        return await self.world.http.delete(f"{self.path}/renditions/{name}", headers=ALICE)

    async def state(self, name):
        return (await self.world.get(f"{self.path}/renditions/{name}", Prefer="wait=20", **JSON)).json()

    async def stored(self):
        return await self.world.ports.images.get(self.id)

    async def steps(self):
        return {name: each.processing for name, each in (await self.stored()).named().items()}

    async def carry_out(self, plan):
        report = Report(print_finding=lambda _: None, print_progress=lambda _: None)
        tasks = list(plan(self.world.ports, await self.stored(), report))
        outcomes = [await task.start() for task in tasks]
        return tasks, outcomes
