"""Cache tags and purges, on fakes."""

import re
import time
from contextlib import asynccontextmanager, contextmanager
from unittest.mock import patch

import httpx
import pytest

from common.adapters.sql.events.log import BEGINNING
from common.config.settings import DEVELOPMENT_LINK_KEY
from common.domain.delivery.cache_tags import key_tag
from common.domain.images.rendition import FailureCode
from common.errors import ImageNotFound, PictureRefused, Unavailable
from gateway.app import create_app
from gateway.sources import purge_path
from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.by_path.sources import CAT, DAMAGED, KEY, NEW, OLD, flush, images, made, shop, shown, signed
from tests.support.files.pictures import photo_jpeg

ORIGIN = "http://127.0.0.1:9/media"
CAT_TAG = key_tag(KEY, "alice", "shop/cat.jpg")
FIRST = made(OLD, "resize:32|quality:80")
SECOND = made(NEW, "resize:32|quality:80")


def tags_of(response):
    tags = response.headers["Cache-Tag"].split(",")
    assert tags == response.headers["Surrogate-Key"].split(" ")
    assert all(re.fullmatch("[a-z0-9-]{1,36}", each) for each in tags)
    return tags


async def purge(world, who=ALICE, **body):
    return await world.http.post("/api/v1/purges", json=body, headers=who)


async def purged(world, **body):
    response = await purge(world, **body or {"key": "shop/cat.jpg"})
    assert response.status_code == 200, response.text
    return response.json()["tags"]


@asynccontextmanager
async def other_gateway(world):
    """Yields a client of a second gateway, which gets no notifications."""
    app = create_app(world.settings, world.ports)
    with patch.object(world.ports.notifier, "notify", side_effect=Unavailable("cache", "the test has turned it off")):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=world.http.base_url) as http:
            yield http
    await app.state.gateway.sources.flush()


@contextmanager
def five_seconds_later():
    now = time.monotonic
    with patch("time.monotonic", lambda: now() + 5):
        yield


async def test_every_response_has_its_tags():
    async with shop() as world:
        world.origin.files["logo.jpg"] = NEW
        first = await world.http.get(f"{CAT}?w=32")
        cat = (await images(world))[0]["id"]
        assert tags_of(first) == [cat, CAT_TAG]
        for status, headers in ((304, {"If-None-Match": first.headers["ETag"]}), (206, {"Range": "bytes=0-1"})):
            response = await world.http.get(f"{CAT}?w=32", headers=headers)
            assert (response.status_code, tags_of(response)) == (status, [cat, CAT_TAG])
        marked = await world.http.get(signed(f"{CAT}?mark=logo.jpg"))
        logo = (await images(world))[0]["id"]
        assert tags_of(marked) == [cat, logo, CAT_TAG]
        assert tags_of(await world.http.get("/s/shop/dog.jpg")) == await purged(world, key="shop/dog.jpg")

        body = {"processing": f"resize:20|watermark:{logo}"}
        link = (await world.http.post(f"/api/v1/images/{cat}/links", json=body, headers=ALICE)).json()["url"]
        assert tags_of(await world.http.get(link)) == [cat, logo]
        await world.http.delete(f"/api/v1/images/{cat}", headers=ALICE)
        gone = await world.http.get(link)
        assert (gone.status_code, tags_of(gone)) == (404, [cat])


async def test_a_fallback_has_its_own_id_and_the_missing_paths_tag():
    async with shop(fallback="cat.jpg") as world:
        response = await world.http.get("/s/shop/dog.jpg")

        assert tags_of(response) == [(await images(world))[0]["id"], key_tag(KEY, "alice", "shop/dog.jpg")]


async def test_after_a_rotation_a_purge_also_names_the_earlier_keys_tag():
    async with shop(settings={"link_keys": f"{'ab' * 16},{DEVELOPMENT_LINK_KEY}"}) as world:
        tags = tags_of(await world.http.get(CAT))

        assert await purged(world) == [*tags, CAT_TAG]


@pytest.mark.parametrize(
    "url",
    [
        f"https://cdn.example.com{CAT}?w=1&s=wrong#top",
        CAT,
        "https://IMG.example.com.:8443/cat.jpg?w=1",
        f"https://example.com/pictures{CAT}",
        f"/s/shop/{ORIGIN}/cat.jpg",
        f"/imgproxy/wrong/rs:fit:10/bl:3/plain/{ORIGIN}/cat.jpg",
        f"/imgproxy/info/wrong/plain/{ORIGIN}/cat.jpg",
        f"/insecure/plain/{ORIGIN}/cat.jpg",
        f"/thumbor/wrong/10x10/{ORIGIN}/cat.jpg",
    ],
)
async def test_any_url_purges_its_path(url):
    async with shop(host="img.example.com", settings={"public_url": "https://example.com/pictures"}) as world:
        tags = tags_of(await world.http.get(f"{CAT}?w=32"))
        world.origin.files["cat.jpg"] = NEW
        assert await shown(world) == FIRST

        assert await purged(world, url=url) == tags
        assert await shown(world) == SECOND


async def test_who_may_purge_and_what_is_refused():
    async with shop() as world:
        await shown(world)
        nobodys = await purge(world, BOB, url="/s/none/cat.jpg")
        for body in ({"url": CAT}, {"key": "shop/cat.jpg"}):
            assert slug(await purge(world, BOB, **body)) == (404, "not-found")
        assert (await purge(world, BOB, url=CAT)).json()["detail"] == nobodys.json()["detail"]
        for body in ({"url": "/s/shop/../x.jpg"}, {"url": "/i/a/b/c"}, {"key": "blog/cat.jpg"}):
            assert slug(await purge(world, **body)) == (404, "not-found")
        wrong = [{}, {"url": CAT, "key": "shop/a"}, {"key": "shop/\0"}, {"key": "shop/" + "a" * 600}, {"path": CAT}]
        for body in (*wrong, {"url": "cat.jpg"}, {"url": "http://[/"}, {"url": CAT + "a" * 20_000}):
            assert slug(await purge(world, **body)) == (422, "validation"), body
        await shown(world)
        assert world.origin.opened == ["cat.jpg"]

        assert (await purge(world, ADMIN, url=CAT)).status_code == 200
        await shown(world)
        assert world.origin.opened == ["cat.jpg"] * 2


async def test_variants_go_but_the_owners_work_stays_even_without_the_origin():
    async with shop() as world:
        await shown(world)
        await flush(world)
        (cat,) = await images(world)
        address = f"/api/v1/images/{cat['id']}"
        await world.http.patch(address, json={"tags": ["pet"]}, headers=ALICE)
        link = (await world.http.post(f"{address}/links", json={"processing": "resize:20"}, headers=ALICE)).json()[
            "url"
        ]
        linked = await shown(world, link)
        (variant,) = world.images.variants
        world.origin.failing = True

        await purged(world)

        assert not world.images.variants
        assert not [key for _, key in world.blobs.objects if key == variant.key]
        query = {"types": "image.invalidated", "after": str(BEGINNING)}
        events = (
            await world.http.get("/api/v1/events", params=query, headers={**ALICE, "Accept": "application/json"})
        ).json()
        assert [each["data"] for each in events["items"]] == [{"id": cat["id"], "tags": [cat["id"], CAT_TAG]}]
        assert (await world.http.get(f"{CAT}?w=32")).status_code == 502
        assert (await shown(world, link), (await images(world))[0]["tags"]) == (linked, ["pet"])


async def test_an_upload_stays():
    async with shop() as world:
        await world.uploaded(content=NEW, key="shop/cat.jpg", processing="none")
        await purged(world)

        assert (await shown(world), world.origin.opened) == (SECOND, [])


async def test_another_gateway_forgets_a_picture_a_404_and_a_pause():
    async with shop() as world, other_gateway(world) as other:
        await other.get(f"{CAT}?w=32")
        assert (
            (await other.get("/s/shop/dog.jpg")).status_code == (await other.get("/s/shop/cow.jpg")).status_code == 404
        )
        world.origin.failing = True
        await other.get(f"{CAT}?w=32&v=2")
        world.origin.failing = False
        world.origin.files |= dict.fromkeys(("cat.jpg", "dog.jpg", "cow.jpg"), NEW)

        await purged(world)
        await purged(world, key="shop/dog.jpg")

        with five_seconds_later():
            assert [(await other.get(f"/s/shop/{name}.jpg?w=32")).text for name in ("cat", "dog")] == [SECOND, SECOND]
            assert (await other.get("/s/shop/cow.jpg")).status_code == 404


async def test_every_gateway_forgets_a_render_that_took_too_long():
    async with shop() as world, other_gateway(world) as other:
        with patch.object(world.renderer, "render", side_effect=PictureRefused(FailureCode.TIME_LIMIT, "Too slow.")):
            for http in (world.http, other):
                assert (await http.get(f"{CAT}?w=32")).status_code == 409

        await purged(world)

        assert await shown(world) == FIRST
        await purged(world)
        with five_seconds_later():
            assert (await other.get(f"{CAT}?w=32")).text == FIRST


async def test_a_folders_link_is_followed_again_and_a_purge_of_its_file_counts_in_an_outage(tmp_path):
    async with shop(origin=str(tmp_path)) as world, other_gateway(world) as other:
        world.origin.files["dog.jpg"] = NEW
        world.origin.links["pet.jpg"] = "cat.jpg"
        url = "/s/shop/pet.jpg?w=32"
        assert await shown(world, url) == (await other.get(url)).text == FIRST
        world.origin.links["pet.jpg"] = "dog.jpg"

        await purged(world, url=url)

        assert await shown(world, url) == SECOND
        world.origin.failing = True
        await purged(world, key="shop/dog.jpg")
        assert (await world.http.get(url)).status_code == 502
        world.origin.failing = False
        with five_seconds_later():
            assert (await other.get(url)).text == SECOND


async def test_copies_by_query_are_purged_with_their_path_unless_the_query_chooses_the_picture():
    def url(name):
        return signed(f"/s/shop/{ORIGIN.replace('/', '%2F')}%2F{name.replace('?', '%3F')}?w=32")

    names = ("cat.jpg?v=1", "cat.jpg?v=2", "get.php?id=1", "get.php?id=2")
    async with shop() as world:
        world.origin.files |= dict.fromkeys(names, OLD)
        assert [await shown(world, url(each)) for each in names] == [FIRST] * 4
        world.origin.files |= dict.fromkeys(names, NEW)

        await purged(world)
        await purged(world, url=url("get.php?id=1"))

        assert [await shown(world, url(each)) for each in names] == [SECOND, SECOND, SECOND, FIRST]
        with patch.object(purge_path, "MAX_COPIES", 1):
            assert slug(await purge(world, key="shop/get.php")) == (422, "validation")


@pytest.mark.parametrize("unusable", [DAMAGED, NEW[:20]], ids=["pixels", "header"])
async def test_purged_picture_goes_even_if_the_new_file_is_unusable(unusable):
    async with shop() as world:
        await shown(world)
        world.origin.files["cat.jpg"] = unusable
        await purged(world)
        assert slug(await world.http.get(f"{CAT}?w=32")) == (415, "unsupported-media-type")

        world.origin.files["cat.jpg"] = NEW
        with five_seconds_later():
            assert await shown(world) == SECOND


def purging_during(world, module, name):
    """Patches an async method, so that its first call is overtaken by new bytes at the origin and a purge."""
    call = getattr(module, name)
    calls = []

    async def overtaken(*arguments, **options):
        if not calls:
            calls.append(name)
            world.origin.files["cat.jpg"] = NEW
            await purged(world)
        return await call(*arguments, **options)

    return patch.object(module, name, overtaken)


async def test_a_purge_during_the_first_fetch_holds():
    async with shop() as world:
        with purging_during(world, world.ports.images, "add_source_copy"):
            await shown(world)

        assert await shown(world) == SECOND


@pytest.mark.parametrize(
    ("port", "method", "changes"), [("paths", "commit", False), ("images", "add", True), ("jobs", "complete", True)]
)
async def test_a_purge_during_a_revalidation_holds(port, method, changes):
    async with shop() as world:
        await shown(world)
        world.origin.files["cat.jpg"] = photo_jpeg(40, 40) if changes else OLD
        with purging_during(world, getattr(world.ports, port), method):
            await shown(world, f"{CAT}?w=32&v=2")

        assert await shown(world) == SECOND


async def test_a_purge_ends_a_404_that_was_on_its_way():
    async with shop() as world:
        opening = world.origin.open

        @asynccontextmanager
        async def slow_404(*_):
            world.origin.open = opening
            world.origin.files["cat.jpg"] = NEW
            await purged(world)
            raise ImageNotFound
            yield

        world.origin.open = slow_404
        assert await shown(world) == SECOND


@pytest.mark.parametrize(
    "body",
    [
        {"url": "/s/shop/*"},
        {"url": "/s/shop/shoes"},
        {"url": "/s/shop/shoes/"},
        {"url": "/s/shop/shoes/%2A.jpg"},
        {"key": "shop/*"},
        {"key": "shop/shoes/"},
    ],
)
async def test_a_wildcard_is_refused(body):
    async with shop() as world:
        world.origin.files["shoes/red.jpg"] = OLD
        response = await purge(world, **body)

        assert slug(response) == (422, "validation")
        assert "no wildcard" in response.text


async def test_purge_says_if_nothing_was_stored():
    async with shop() as world:
        await shown(world)

        assert (await purge(world, url=CAT)).json()["detail"] is None
        assert "Nothing was stored" in (await purge(world, url="/s/shop/shoes")).json()["detail"]


async def test_a_file_with_a_star_in_its_name_can_be_purged():
    async with shop() as world:
        url = "/s/shop/%2A?w=32"
        assert (await world.http.get(url)).status_code == 404
        world.origin.files["*"] = OLD
        await purged(world, url=url)
        assert await shown(world, url) == FIRST

        del world.origin.files["*"]
        await purged(world, url=url)
        assert (await world.http.get(url)).status_code == 404


async def test_request_that_is_overtaken_by_purges_again_and_again_never_gets_the_copy():
    async with shop() as world:
        await shown(world)
        opening = world.origin.open

        @asynccontextmanager
        async def overtaken(*arguments):
            await purged(world)
            async with opening(*arguments) as file:
                yield file

        world.origin.open = overtaken
        response = await world.http.get(f"{CAT}?w=32&v=2")

        assert (response.status_code, response.headers["Cache-Control"]) == (503, "no-store")
