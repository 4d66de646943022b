"""Asks for a ZIP, and reads it."""

import io
import zipfile

from tests.support.api.gateway import ALICE

ARCHIVES = "/api/v1/archives"


async def ask(world, who=ALICE, **body):
    return await world.http.post(ARCHIVES, headers=who, json=body)


async def url_of(world, who=ALICE, **body):
    response = await ask(world, who, **body)
    assert response.status_code == 201, response.text
    return response.json()["url"]


def files_in(content):
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}
