"""A picture goes when its origin stops showing it, but not when the origin refuses everything for a while."""

from contextlib import contextmanager
from datetime import timedelta
from unittest.mock import patch

import pytest

from cli.server.doctor.examine_origin import examine_origin
from cli.server.doctor.finding import Grade
from common.errors import OriginRefused
from common.ports.blob_store import Bucket
from gateway.state import Gateway
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, LABELS, NEW, OLD, flush, images, label, labels, made, shop, shown, status
from tests.support.rows.stored_rows import age_copies

DOG = "/s/shop/dog.jpg?w=32"
OLD_CAT = made(OLD, "resize:32|quality:80")


@contextmanager
def refusing(world, *paths, kind="403"):
    opening = world.origin.open

    def open_unless_refused(path, *arguments):
        if not paths or path in paths:
            raise OriginRefused(kind, "it refuses")
        return opening(path, *arguments)

    with patch.object(world.origin, "open", open_unless_refused):
        yield


async def restart(world, hours=0):
    """Starts a gateway that remembers nothing, when the origin's last responses are older by `hours`."""
    await flush(world)
    await age_copies(world.images, timedelta(hours=hours))
    world.app.state.gateway = Gateway(world.settings, world.ports)


async def show_both(world):
    world.origin.files["dog.jpg"] = NEW
    await shown(world)
    await shown(world, DOG)


async def outcome(world, url=f"{CAT}?w=32"):
    response = await world.http.get(url)
    return response.status_code, response.headers["Cache-Control"]


async def purge(world, key="shop/cat.jpg"):
    assert (await world.http.post("/api/v1/purges", json={"key": key}, headers=ALICE)).is_success


@pytest.mark.parametrize("kind", ["403", "denied", "html", "redirect"])
async def test_a_refused_picture_is_gone_until_the_origin_shows_it_again(kind):
    async with shop() as world:
        await show_both(world)
        before = await images(world)
        with refusing(world, "cat.jpg", kind=kind):
            assert await shown(world) == OLD_CAT
            for _ in range(2):
                await restart(world, hours=2)
                for query in ("w=32", "w=9", "fm=json"):
                    assert await outcome(world, f"{CAT}?{query}") == (404, "no-store")
                await shown(world, DOG)

        await restart(world)
        assert await shown(world) == OLD_CAT
        assert [each["id"] for each in await images(world)] == [each["id"] for each in before]


async def test_a_sites_only_picture_goes_and_returns_with_its_labels():
    async with shop(max_age=0) as world:
        await shown(world)
        await label(world)
        with refusing(world):
            assert await outcome(world) == (404, "no-store")
        await restart(world)
        assert (await shown(world), await labels(world)) == (OLD_CAT, [LABELS])


async def test_the_fallback_of_a_refused_picture_is_not_cached():
    async with shop(max_age=0, fallback="dog.jpg") as world:
        await show_both(world)
        with refusing(world, "cat.jpg"):
            response = await world.http.get(f"{CAT}?w=32")
        assert (response.status_code, response.headers["Cache-Control"]) == (404, "no-store")
        assert response.text == made(NEW, "resize:32|quality:80")


async def test_a_refused_watermark_goes_too():
    async with shop(defaults="mark=dog.jpg") as world:
        await show_both(world)
        with refusing(world, "dog.jpg"):
            await restart(world, hours=2)
            assert await status(world) == 422


@pytest.mark.parametrize(("max_age", "hours"), [("1h", 2), ("30d", 30 * 24 + 2)])
async def test_a_firewall_is_an_outage_for_a_day(max_age, hours):
    async with shop(max_age=max_age) as world:
        await show_both(world)
        with refusing(world):
            for step, expected in ((hours, 200), (20, 200), (4, 404)):
                await restart(world, step)
                assert [await status(world), await status(world, DOG)] == [expected] * 2


async def test_several_deleted_files_are_no_firewall_while_one_is_shown():
    async with shop() as world:
        await show_both(world)
        world.origin.files["owl.jpg"] = OLD
        await shown(world, "/s/shop/owl.jpg")
        await restart(world, hours=2)
        with refusing(world, "cat.jpg", "dog.jpg"):
            assert [await status(world), await status(world, DOG)] == [404, 404]


async def test_doctor_names_a_firewall_but_not_a_refused_missing_file():
    async with shop() as world:
        await show_both(world)
        source = world.app.state.gateway.url_parser.sources["shop"]
        with refusing(world):
            found = await examine_origin(source, world.origin, world.ports.paths, 5)
        assert (found.level, "firewall" in found.advice) == (Grade.FAILED, True)
        with refusing(world, "image-processor-check.jpg", "cat.jpg"):
            assert (await examine_origin(source, world.origin, world.ports.paths, 5)).level is Grade.OK


@pytest.mark.parametrize("origin", ["http://127.0.0.1:9/media/", "/photos/"])
async def test_a_purge_in_an_outage_never_leaves_the_old_picture(origin):
    async with shop(origin=origin, max_age=0) as world:
        await shown(world)
        world.origin.failing = True
        assert await shown(world) == OLD_CAT
        await purge(world)
        assert [await status(world), await status(world, f"{CAT}?w=32&v=2")] == [502, 502]
        await restart(world)
        assert await status(world) == 502


async def test_a_purge_of_a_link_in_an_outage_reaches_other_gateways():
    async with shop(origin="/photos/", max_age=0) as world:
        world.origin.links["link.jpg"] = "cat.jpg"
        await shown(world, "/s/shop/link.jpg?w=32")
        first = world.app.state.gateway
        world.origin.failing = True
        await restart(world)
        await purge(world, "shop/link.jpg")
        world.app.state.gateway = first
        assert await status(world, "/s/shop/link.jpg?w=32") == 502


async def test_a_purge_behind_a_firewall_takes_only_that_picture():
    async with shop(max_age=0) as world:
        await show_both(world)
        world.origin.files["owl.jpg"] = OLD
        await shown(world, "/s/shop/owl.jpg")
        with refusing(world):
            await purge(world)
            assert (await outcome(world), await status(world, DOG)) == ((404, "no-store"), 200)


async def test_an_earlier_copy_of_a_recycled_file_is_not_shown():
    async with shop(origin="/photos/") as world:
        world.origin.files["@Recycle/a.jpg"] = OLD
        with patch("common.domain.sources.ignored_files.SYSTEM_FOLDERS", ()):
            await shown(world, "/s/shop/@Recycle/a.jpg?w=32")
        del world.origin.files["@Recycle/a.jpg"]
        assert await status(world, "/s/shop/@Recycle/a.jpg?w=32") == 404


async def test_an_uploads_missing_file_is_not_cached():
    async with shop() as world:
        image_id = await world.uploaded(content=NEW, key="shop/own.jpg", processing="none")
        await shown(world, "/s/shop/own.jpg?w=9")
        del world.blobs.objects[Bucket.RAW, str(image_id)]
        await restart(world)
        assert await outcome(world, "/s/shop/own.jpg?w=32") == (409, "no-store")
        assert await outcome(world, "/imgproxy/info/unsafe/plain/http://127.0.0.1:9/media/own.jpg") == (
            404,
            "no-store",
        )
