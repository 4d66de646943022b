"""Uploads that replace an image."""

from hashlib import sha256

from tests.support.api.gateway import ALICE

KEY = "shop/cat.jpg"
IMAGE = "/api/v1/images/{}"


async def final(world, response):
    assert response.status_code == 202, response.text
    return (await world.get(IMAGE, response.json()["id"], Prefer="wait=20")).json()


async def announce(world, content, **options):
    file = {"size_bytes": len(content), "sha256": sha256(content).hexdigest()}
    return await world.http.post("/api/v1/uploads", headers=ALICE, json=file | options)


async def directly(world, content, **options):
    upload = (await announce(world, content, **options)).json()
    await world.http.put(upload["upload"]["url"], content=content)
    return await world.http.post(upload["links"]["complete"], headers=ALICE)
