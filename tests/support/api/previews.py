"""Asks for previews."""

from tests.support.api.gateway import ALICE


async def ask(world, who=ALICE, **query):
    return await world.http.get("/api/v1/processing", headers=who, params=query)
