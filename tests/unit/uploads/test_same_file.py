"""An upload of the file that its image key has already."""

import hashlib
from uuid import UUID

import pytest

from common.domain.accounts.ticket import INCOMING
from tests.support.api.gateway import ALICE, PICTURE, slug

KEY = "people/42.jpg"
REDACT = "redact:10x10+0+0"
ANNOUNCED = {"size_bytes": len(PICTURE), "sha256": hashlib.sha256(PICTURE).hexdigest()}


async def by_form(world, tags=(), **fields):
    return await world.upload(key=KEY, tag=list(tags), **fields)


async def directly(world, **fields):
    upload = (await world.http.post("/api/v1/uploads", headers=ALICE, json=ANNOUNCED | {"key": KEY} | fields)).json()
    await world.http.put(upload["upload"]["url"], content=PICTURE)
    return await world.http.post(upload["links"]["complete"], headers=ALICE)


every_way = pytest.mark.parametrize("send", [by_form, directly])


async def holder(world):
    [image] = (await world.get(f"/api/v1/images?key={KEY}")).json()["items"]
    return image


@every_way
async def test_other_steps_are_refused_with_the_difference(world, send):
    old = await world.completed(key=KEY, processing="flip")
    objects = set(world.blobs.objects)

    response = await send(world, processing=REDACT)

    assert slug(response) == (409, "key-taken")
    for part in (str(old), "flip", REDACT, "replace=true"):
        assert part in response.json()["detail"]
    assert {key for key in world.blobs.objects if not key[1].startswith(INCOMING)} == objects


@every_way
async def test_other_steps_make_a_new_version_with_replace(world, send):
    old = await world.completed(key=KEY, processing="flip")

    new = (await send(world, processing=REDACT, replace=True)).json()

    assert (new["processing"], new["replaces"], new["result"]) == (REDACT, str(old), None)
    await world.complete(UUID(new["id"]))
    assert (await holder(world))["id"] == new["id"]


@every_way
@pytest.mark.parametrize("replace", [False, True])
async def test_a_redact_step_is_never_dropped(world, send, replace):
    await world.completed(key=KEY, processing=REDACT)

    response = await send(world, processing="flip", replace=replace)

    assert slug(response) == (409, "key-taken")
    assert REDACT in response.json()["detail"]
    assert "Send replace=true" not in response.json()["detail"]


@every_way
@pytest.mark.parametrize("steps", [{}, {"processing": "none"}, {"processing": REDACT.upper()}])
@pytest.mark.parametrize(("replace", "tags"), [(True, ["new"]), (False, ["old"])])
async def test_no_new_steps_get_the_stored_image_and_labels_apply_with_replace(world, send, steps, replace, tags):
    old = await world.completed(key=KEY, processing=REDACT, tag="old", metadata='{"alt": "A face"}')

    again = (await send(world, tags=["new"], replace=replace, **steps)).json()

    for seen in (again, (await world.get("/api/v1/images/{}", old)).json()):
        assert (seen["id"], seen["tags"], seen["metadata"]) == (str(old), tags, {"alt": "A face"})


async def test_a_new_rendition_may_not_show_what_all_stored_ones_hide(world):
    await world.completed(key=KEY, processing=REDACT)

    plain = await by_form(world, processing=REDACT, rendition="small=resize:30", replace=True)
    hidden = await by_form(world, processing=REDACT, rendition=f"small={REDACT}|resize:30", replace=True)

    assert (slug(plain), hidden.status_code) == ((409, "key-taken"), 202)


async def test_another_order_of_the_renditions_may_not_uncover_the_path(world):
    """A path hides what the first rendition hides."""
    hiding = f"public={REDACT}"
    plain = "staff=resize:30"
    old = await world.uploaded(key=KEY, rendition=[hiding, plain])

    response = await by_form(world, rendition=[plain, hiding], replace=True)

    assert slug(response) == (409, "key-taken")
    assert REDACT in response.json()["detail"]
    assert (await holder(world))["id"] == str(old)
