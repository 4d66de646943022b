"""The routes that refuse a file and allow it again, and the ways in that follow them."""

from uuid import UUID

from common.domain.accounts.principal import Principal
from tests.support.api.fake_cloud import BLUE, RED, cloud, refusal, signed
from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.api.tickets import send, ticket

HIDDEN = "/api/v1/hidden-files"


async def test_a_form_and_a_ticket_are_refused_and_leave_nothing(world):
    image_id = await world.uploaded()
    url = await ticket(world)
    assert (await world.http.put(f"{HIDDEN}/{image_id}", headers=ALICE)).status_code == 200

    assert slug(await world.upload()) == (409, "hidden-file")
    assert slug(await send(world, url)) == (409, "hidden-file")
    assert len(world.blobs.objects) == len(world.images.rows) == 1

    await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)
    assert (await world.http.delete(f"{HIDDEN}/{image_id}", headers=ALICE)).status_code == 200
    assert (await send(world, url)).status_code == 202


async def test_only_the_owner_or_an_admin_decides(world):
    address = f"{HIDDEN}/{await world.uploaded()}"
    assert slug(await world.http.put(address, headers=BOB)) == (404, "not-found")
    assert (await world.http.put(address, headers=ADMIN)).status_code == 200
    assert slug(await world.http.delete(address, headers=BOB)) == (404, "not-found")
    assert slug(await world.upload()) == (409, "hidden-file")

    assert (await world.http.delete(address, headers=ADMIN)).status_code == 200
    assert slug(await world.http.delete(address, headers=ALICE)) == (404, "not-found")


async def test_a_user_lists_the_files_of_every_account_that_they_see_and_no_others(world):
    image_id = await world.uploaded()
    await world.http.put(f"{HIDDEN}/{image_id}", headers=ALICE)
    world.tokens.principals["demo"] = Principal(subject="demo", also_sees=frozenset({"alice"}))
    demo = {"Authorization": "Bearer demo"}

    for caller, query, expected in (demo, "?owner=*", [str(image_id)]), (demo, "", []), (BOB, "?owner=*", []):
        listed = await world.http.get(HIDDEN + query, headers=caller)
        assert [each["image_id"] for each in listed.json()["items"]] == expected


async def test_cloudinarys_upload_and_rename_are_refused():
    async with cloud() as shop:
        twin = await shop.upload(RED, public_id="twin")
        copy = await shop.upload(BLUE, public_id="a")
        await shop.world.http.put(f"{HIDDEN}/{UUID(twin['asset_id'])}", headers=ADMIN)

        uploaded = await shop.post(signed({"public_id": "a"}), RED)
        renamed = await shop.call("rename", from_public_id="twin", to_public_id="a", overwrite="true")

        for status, message in map(refusal, (uploaded, renamed)):
            assert (status, f"DELETE {HIDDEN}/" in message) == (400, True)
        assert await shop.colour(copy["secure_url"]) == "blue"
