"""Destroying, renaming and listing a cloud's pictures."""

from unittest.mock import patch

import pytest

from gateway.cloudinary import manage_pictures
from tests.support.api.fake_cloud import (
    API,
    BLUE,
    LOGIN,
    RED,
    A,
    B,
    cloud,
    refusal,
    same_second,  # noqa: F401 - a fixture
    signed,
)
from tests.support.api.gateway import ADMIN, ALICE
from tests.support.files.pictures import photo_png
from tests.support.worlds.overlaps import Overlaps

pytestmark = pytest.mark.usefixtures("same_second")
RESOURCES = f"{API}/resources/image/upload"


async def listed(shop, path=RESOURCES, **query):
    page = (await shop.http.get(path, params=query, auth=LOGIN)).json()
    return [each["public_id"] for each in page["resources"]], page.get("next_cursor")


async def test_destroy_deletes_all_versions_and_nothing_else(monkeypatch):
    monkeypatch.setattr(manage_pictures, "VERSIONS_AT_ONCE", 1)
    async with cloud() as shop:
        for content in (photo_png(8, 8), BLUE, RED):
            await shop.upload(content, public_id="a")
        other = await shop.upload(public_id="ab")
        assert await shop.colour(A) == "red"

        assert (await shop.call("destroy", public_id="a", invalidate="true")).json() == {"result": "ok"}

        assert (await shop.http.get(A)).status_code == 404
        assert {each.hex for each in shop.world.images.uploads} == {other["asset_id"]}
        assert (await shop.call("destroy", public_id="a")).json() == {"result": "not found"}


async def test_a_hold_keeps_a_picture_from_destroy_also_after_an_overwrite(monkeypatch):
    monkeypatch.setattr(manage_pictures, "VERSIONS_AT_ONCE", 1)
    async with cloud() as shop:
        held = (await shop.upload(RED, public_id="a"))["asset_id"]
        await shop.upload(public_id="b")
        await shop.http.patch(f"/api/v1/images/{held}", headers=ADMIN, json={"hold": True})

        refused = await shop.call("destroy", public_id="a")
        assert (refused.status_code, "on hold" in refused.text, await shop.colour(A)) == (400, True, "red")

        await shop.upload(BLUE, public_id="a")
        refused = await shop.http.delete(RESOURCES, params={"public_ids[]": ["a", "b"]}, auth=LOGIN)
        assert (refused.status_code, "A hold keeps 1 of" in refused.text) == (400, True)
        assert {each.hex for each in shop.world.images.uploads} == {held}


async def test_asset_id_is_an_id_on_our_api():
    async with cloud() as shop:
        asset_id = (await shop.upload(public_id="a"))["asset_id"]
        [image], path = await shop.images(), f"/api/v1/images/{asset_id}"

        assert (await shop.world.get(path)).json().get("id") == image["id"]
        assert (await shop.world.get(f"{path}/original")).content == RED
        link = await shop.http.post(f"{path}/links", headers=ALICE, json={"processing": f"watermark:{asset_id}"})
        assert "/{id}/watermark:{id}".format_map(image) in link.json()["url"]
        archive = await shop.http.post("/api/v1/archives", headers=ALICE, json={"ids": [asset_id]})
        assert RED in (await shop.http.get(archive.json()["url"])).content


async def test_api_reaches_no_image_outside_its_source():
    async with cloud(beside={"inner": {"owner": "alice", "key_prefix": "shop/inner/"}}) as shop:
        for key in ("shop/inner/a", "other/a", "shop/own"):
            await shop.world.uploaded(key=key, processing="none")
        await shop.world.http.post(
            "/api/v1/images",
            headers={"Authorization": "Bearer bob-token"},
            files={"image": RED},
            data={"key": "shop/bobs"},
        )
        assert await listed(shop) == (["own"], None)
        for public_id in ("inner/a", "../other/a", "bobs", "a\0", "a" * 600):
            assert (await shop.call("destroy", public_id=public_id)).json() == {"result": "not found"}
            assert refusal(await shop.call("rename", from_public_id=public_id, to_public_id="x"))[0] == 404
        assert refusal(await shop.http.get(f"{RESOURCES}/inner/a", auth=LOGIN))[0] == 404
        assert refusal(await shop.call("rename", from_public_id="own", to_public_id="inner/b"))[0] == 400
        assert len(shop.world.images.uploads) == 4


async def test_source_without_a_key_prefix_lists_no_image_without_a_key():
    async with cloud(key_prefix="") as shop:
        await shop.upload(public_id="a")
        await shop.world.uploaded(processing="none")
        assert await listed(shop) == (["a"], None)


async def test_rename():
    async with cloud() as shop:
        await shop.upload(public_id="a")
        blue = await shop.upload(BLUE, public_id="b")
        assert (await shop.colour(A), await shop.colour(B)) == ("red", "blue")
        assert "already exists" in refusal(await shop.call("rename", from_public_id="a", to_public_id="b"))[1]
        assert (
            "private" in refusal(await shop.call("rename", from_public_id="a", to_public_id="c", to_type="private"))[1]
        )
        assert (await shop.call("rename", from_public_id="a", to_public_id="a", overwrite="1")).json()[
            "public_id"
        ] == "a"

        moved = (await shop.call("rename", from_public_id="a", to_public_id="b", overwrite="1")).json()

        assert (await shop.colour(moved["secure_url"]), await shop.colour(B)) == ("red", "red")
        assert (await shop.http.get(A)).status_code == 404
        assert [each["id"].replace("-", "") for each in await shop.images("?trashed=true")] == [blue["asset_id"]]
        await shop.call("destroy", public_id="b")
        assert not shop.world.images.uploads


@pytest.mark.parametrize(
    ("first", "second", "left"),
    [
        (("destroy", {"public_id": "a"}), ("a", "b"), {"b": "red"}),
        (
            ("rename", {"from_public_id": "a", "to_public_id": "b", "overwrite": "1"}),
            ("b", "c"),
            {"b": "red", "c": "blue"},
        ),
        (("rename", {"from_public_id": "a", "to_public_id": "c", "overwrite": "1"}), ("b", "c"), {"c": "red"}),
    ],
)
async def test_call_leaves_a_picture_that_is_renamed_after_it_was_found(first, second, left):
    async with cloud() as shop:
        await shop.upload(public_id="a")
        await shop.upload(BLUE, public_id="b")
        images = shop.world.ports.images
        renamed = []

        def after_a_rename(write):
            async def racing(*arguments):
                if not renamed:
                    renamed.append(None)
                    await shop.call("rename", from_public_id=second[0], to_public_id=second[1], overwrite="1")
                return await write(*arguments)

            return racing

        with patch.multiple(
            images, change=after_a_rename(images.change), mark_deleted=after_a_rename(images.mark_deleted)
        ):
            assert (await shop.call(first[0], **first[1])).status_code == 200
        public_ids = (await listed(shop))[0]
        assert {each: await shop.colour(f"/cloudinary/demo/{each}.png") for each in public_ids} == left


async def test_resources():
    async with cloud() as shop:
        for public_id in ("f/1", "f/2", "g/3,4", "f/5"):
            uploaded = await shop.upload(public_id=public_id, tags=public_id[0])
        first, cursor = await listed(shop, prefix="f/", max_results=2)
        assert (first, await listed(shop, prefix="f/", next_cursor=cursor)) == (["f/5", "f/2"], (["f/1"], None))
        assert await listed(shop, f"{API}/resources/image/tags/G") == (["g/3,4"], None)
        assert await listed(shop, direction="asc", **{"public_ids[]": ["g/3,4", "missing"]}) == (["g/3,4"], None)
        assert (await listed(shop, direction="asc", max_results=9999))[0][0] == "f/1"
        assert (await shop.http.get(f"{RESOURCES}/f/5", auth=LOGIN)).json()["secure_url"] == uploaded["secure_url"]
        for query in (
            {"max_results": "0"},
            {"max_results": "²"},
            {"next_cursor": "x"},
            {"start_at": "2020"},
            {"prefix": "\0"},
        ):
            assert refusal(await shop.http.get(RESOURCES, params=query, auth=LOGIN))[0] == 400


async def test_delete_resources_takes_only_whole_pictures_by_id():
    async with cloud() as shop:
        await shop.upload(public_id="a,b")
        ids = {"public_ids": ["a,b", "c"]}
        for body in (
            ids | {"keep_original": True},
            ids | {"transformations": "w_1"},
            {"prefix": "a"},
            {"all": True},
            {},
        ):
            assert refusal(await shop.http.request("DELETE", RESOURCES, json=body, auth=LOGIN))[0] == 400
        assert refusal(await shop.http.request("DELETE", RESOURCES, json=ids))[0] == 401

        response = await shop.http.request("DELETE", RESOURCES, json=ids | {"keep_original": False}, auth=LOGIN)

        assert response.json()["deleted"] == {"a,b": "deleted", "c": "not_found"}


async def test_public_ids_may_be_joined_by_commas_as_in_go():
    async with cloud() as shop:
        for public_id in ("a", "b", "c", "a,b"):
            await shop.upload(public_id=public_id)

        async def deleted(public_ids):
            return (await shop.http.request("DELETE", RESOURCES, json={"public_ids": public_ids}, auth=LOGIN)).json()

        assert await listed(shop, public_ids="b,c,d") == (["b", "c"], None)
        assert (await deleted(["b,c"]))["deleted"] == {"b,c": "not_found"}
        assert "Send a list" in (await deleted("a,b"))["error"]["message"]
        assert (await deleted(["a,b"]))["deleted"] == {"a,b": "deleted"}
        assert "1 to 100" in (await deleted(",".join(["a", *map(str, range(100))])))["error"]["message"]
        assert (await deleted("a,c,d"))["deleted"] == {"a": "deleted", "c": "deleted", "d": "not_found"}
        assert await listed(shop) == (["b"], None)


async def test_public_id_may_begin_with_a_dot_and_a_slash_as_in_laravel():
    async with cloud(beside={"inner": {"owner": "alice", "key_prefix": "shop/inner/"}}) as shop:
        assert (await shop.upload(public_id="./a"))["public_id"] == "a"
        assert (await shop.http.get(f"{RESOURCES}/%2E/a", auth=LOGIN)).json()["public_id"] == "a"
        assert await listed(shop, prefix="./a") == await listed(shop, public_ids="./a") == (["a"], None)
        assert await shop.colour(A) == "red"
        assert (await shop.call("rename", from_public_id="./a", to_public_id="./b")).json()["public_id"] == "b"
        assert ((await shop.http.get(A)).status_code, await shop.colour(B)) == (404, "red")
        assert (await shop.call("destroy", public_id="./b")).json() == {"result": "ok"}
        assert (await shop.http.get(B)).status_code == 404

        await shop.world.uploaded(key="shop/inner/a", processing="none")
        assert (await shop.call("destroy", public_id="./inner/a")).json() == {"result": "not found"}


@pytest.mark.parametrize(
    ("method", "path", "says"),
    [
        ("POST", "image/explode", "POST image/explode isn't supported"),
        ("POST", "resources/search", "isn't supported"),
        ("POST", "video/destroy", "Video and raw files"),
        ("GET", "resources/raw/upload/a", "Video and raw files"),
        ("DELETE", "resources/image/private", "Private and authenticated"),
    ],
)
async def test_other_calls_say_what_is_not_supported(method, path, says):
    async with cloud() as shop:
        status, message = refusal(await shop.http.request(method, f"{API}/{path}", auth=LOGIN))
        assert (status, says in message) == (400, True)


@pytest.mark.parametrize("prefix", ["", "/cloudinary/", "/cloudinary/cloudinary", "/api"])
@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_wrong_upload_prefix_is_an_error_that_the_sdks_see(prefix, method):
    async with cloud() as shop:
        response = await shop.http.request(method, f"{prefix}/v1_1/demo/image/destroy")
        assert (response.status_code, "upload_prefix" in response.json()["error"]["message"]) == (400, True)


async def test_problem_from_before_the_routes_is_an_error_that_the_sdks_see():
    async with cloud() as shop:
        response = await shop.http.post(f"{API}/image/destroy", headers={"Accept": "a" * 3000})
        assert (response.status_code, response.json()["error"]["message"]) == (431, response.json()["detail"])


@pytest.mark.parametrize("length", [80, 255])
async def test_a_query_may_name_a_hundred_long_public_ids(length):
    public_ids = [f"shop/summer/{number}".ljust(length, "x") for number in range(100)]
    query = {"public_ids[]": public_ids}
    async with cloud() as shop:
        await shop.upload(public_id=public_ids[-1])

        listing = await shop.http.get(RESOURCES, params=query, auth=LOGIN)
        deletion = await shop.http.delete(RESOURCES, params=query, auth=LOGIN)

    assert (listing.status_code, deletion.status_code) == (200, 200)
    assert [found["public_id"] for found in listing.json()["resources"]] == public_ids[-1:]
    assert deletion.json()["deleted"][public_ids[-1]] == "deleted"


async def test_too_long_a_query_is_refused_with_its_limit():
    async with cloud() as shop:
        response = await shop.http.get(RESOURCES, params={"prefix": "x" * 33_000}, auth=LOGIN)

    assert (response.status_code, "32768 bytes" in response.json()["detail"]) == (431, True)


async def test_delete_resources_overlaps_its_pictures():
    async with cloud() as shop:
        for public_id in "abcdef":
            await shop.upload(public_id=public_id)
        images = shop.world.ports.images

        with patch.object(images, "remove", Overlaps(images.remove)) as removals:
            response = await shop.http.request("DELETE", RESOURCES, json={"public_ids": [*"abcdxef"]}, auth=LOGIN)

        assert response.json()["deleted"] == dict.fromkeys("abcdef", "deleted") | {"x": "not_found"}
        assert removals.peak == 4


@pytest.mark.parametrize("way", ["upload", "rename", "rename of the same file"])
async def test_an_overwrite_that_would_uncover_is_refused(way):
    async with cloud() as shop:
        hiding_id = await shop.world.uploaded(content=RED, key="shop/a", processing="redact:2x2+0+0")
        await shop.upload(RED if way == "rename of the same file" else BLUE, public_id="b")

        async def overwrite():
            if way == "upload":
                return await shop.post(signed({"public_id": "a"}), BLUE)
            return await shop.call("rename", from_public_id="b", to_public_id="a", overwrite="true")

        status, message = refusal(await overwrite())

        assert (status, "destroy it first" in message) == (400, True)
        assert [image["id"] for image in await shop.images("?key=shop/a")] == [str(hiding_id)]
        await shop.call("destroy", public_id="a")
        assert (await overwrite()).status_code == 200
