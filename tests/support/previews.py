"""Asks for previews."""

from tests.support.gateway import ALICE


async def ask(world, who=ALICE, **query):
    return await world.http.get("/api/v1/processing", headers=who, params=query)
