"""The first request for a path: its file is stored without waiting for the disk, and may get lost."""

import hashlib
from io import BytesIO
from itertools import count
from unittest.mock import patch

import pytest
from PIL import Image

from common.adapters.origins.folder import FolderOrigin
from common.adapters.rate_limiter import WindowRateLimiter
from common.ports.blob_store import Bucket
from gateway.sources.download_file import IN_PLACE_BYTES
from gateway.state import Gateway
from tests.support.by_path.sources import CAT, LABELS, OLD, flush, images, label, labels, made, shop, shown, status
from tests.support.worlds.disturbed import Down, Failing


def uploads(world):
    return list(world.images.uploads.values())


def originals(world):
    return {key: content for (bucket, key), content in world.blobs.objects.items() if bucket is Bucket.RAW}


async def test_lost_webp_is_fetched_again_to_choose_a_format():
    async with shop() as world:
        Image.new("RGB", (64, 48)).save(photo := BytesIO(), "WEBP")
        world.origin.files["cat.jpg"] = photo.getvalue()
        await shown(world)
        assert (Bucket.RAW, uploads(world)[0].raw_key) in world.blobs.unsynced

        world.blobs.objects.clear()
        assert await shown(world, f"{CAT}?w=16&auto=format") == made(
            photo.getvalue(), "resize:16|format:jpeg|quality:80"
        )


async def test_the_fetch_is_paid_before_its_size_and_each_once():
    async with shop() as world:
        world.ports.budgets["shop"] = WindowRateLimiter(3, 60)
        world.origin.files["dog.jpg"] = OLD
        assert [await status(world), await status(world, "/s/shop/dog.jpg?w=32")] == [200, 429]
        assert len(await images(world)) == 2


@pytest.mark.parametrize("is_labelled", [False, True])
@pytest.mark.parametrize("left", [None, OLD[:100]], ids=["missing", "cut"])
async def test_copy_that_has_lost_its_file_is_fetched_again_by_the_same_request(left, is_labelled):
    async with shop() as world:
        await shown(world)
        if is_labelled:
            await label(world)
        key = Bucket.RAW, uploads(world)[0].raw_key
        del world.blobs.objects[key]
        world.blobs.objects |= {key: left} if left else {}

        assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")

        assert (world.origin.opened, list(world.queue.dead_letters)) == (["cat.jpg"] * 2, [])
        assert originals(world)[uploads(world)[0].raw_key] == OLD
        assert not world.images.rows
        assert (await labels(world) == [LABELS]) is is_labelled


@pytest.mark.parametrize(("is_at_origin", "expected"), [(True, 200), (False, 422)])
async def test_watermark_that_has_lost_its_file_is_fetched_again_and_never_causes_a_404(is_at_origin, expected):
    async with shop(defaults="mark=logo.jpg") as world:
        world.origin.files["logo.jpg"] = OLD
        await shown(world)
        (logo,) = [each for each in uploads(world) if each.key == "shop/logo.jpg"]
        del world.blobs.objects[Bucket.RAW, logo.raw_key]
        world.marks.forget(logo.raw_key)
        if not is_at_origin:
            del world.origin.files["logo.jpg"]

        assert await status(world, f"{CAT}?w=16") == expected
        assert world.origin.opened == ["cat.jpg", "logo.jpg", "logo.jpg"]


async def test_store_that_loses_every_file_is_unavailable_and_the_origin_is_spared():
    async with shop() as world:
        with patch.object(world.blobs, "put"):
            # The first render gets the bytes that were just fetched.
            assert [await status(world, f"{CAT}?w={width}") for width in range(10, 15)] == [200, *[503] * 4]
        assert world.origin.opened == ["cat.jpg"] * 2


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("ending", [Failing, Down])
async def test_next_gateway_shows_the_picture_wherever_the_first_has_failed(ending, after, monkeypatch):
    """With `Down`, nothing that the gateway does afterwards takes effect, as if it were killed."""
    monkeypatch.setattr("gateway.sources.store_copy.STORE_AGAIN_SECONDS", (0,))
    swept = set()
    for call in count(1):
        async with shop() as world:
            disturbed = ending(world.ports, call, after=after)
            world.app.state.gateway = Gateway(world.settings, disturbed.ports)
            assert await status(world) in (200, 503)
            await flush(world)
            world.app.state.gateway = Gateway(world.settings, world.ports)

            assert await shown(world) == made(OLD, "resize:32|quality:80")
            # Only a new size needs the file, which the first gateway may not have stored.
            assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")
            assert [originals(world)[each.raw_key] for each in uploads(world)] == [OLD]
            if disturbed.at is None:
                break
            swept.add(disturbed.at)
    assert swept >= {"images.add_source_copy", "blobs.put"}


async def test_a_folders_large_file_is_checked_where_it_lies(tmp_path):
    large = OLD + bytes(IN_PLACE_BYTES)
    (tmp_path / "cat.jpg").write_bytes(large)
    async with shop(origin=str(tmp_path)) as world:
        world.ports.origins["shop"] = folder = FolderOrigin(tmp_path, 60)
        with patch.object(world.app.state.gateway.limits, "spool", side_effect=AssertionError):
            assert await shown(world) == made(large, "resize:32|quality:80")
        await folder.close()

        (image,) = await images(world)
        assert (image["size_bytes"], image["sha256"]) == (len(large), hashlib.sha256(large).hexdigest())


async def test_a_large_file_that_changes_while_it_is_hashed_leaves_no_copy(tmp_path):
    (file := tmp_path / "cat.jpg").write_bytes(OLD + bytes(IN_PLACE_BYTES))
    async with shop(origin=str(tmp_path)) as world:
        world.ports.origins["shop"] = folder = FolderOrigin(tmp_path, 60)
        with patch.object(folder, "sha256_of", side_effect=lambda _: str(file.write_bytes(OLD))):
            assert (await status(world), await images(world)) == (502, [])
        await folder.close()
