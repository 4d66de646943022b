"""Which limit holds on which way in, and that the gateway checks a large file without holding it in memory."""

import random
import struct
import tracemalloc

import pytest

from common.formats import Limits
from common.formats.check_upload import WINDOW_BYTES, FileWindow, inspect
from common.formats.png import SIGNATURE, chunk_of
from tests.support.api.gateway import PICTURE, running, slug
from tests.support.api.replacements import announce, directly
from tests.support.api.tickets import send, ticket
from tests.support.rows.stored_rows import set_ticket_columns

LARGE = PICTURE.ljust(8192, b"\0")


@pytest.fixture
async def world():
    async with running(max_upload_bytes=4096, max_file_bytes=len(LARGE)) as world:
        yield world


async def test_a_form_keeps_its_limit_and_names_the_direct_upload(world):
    response = await world.upload(LARGE)

    assert slug(response) == (413, "too-large")
    assert response.json()["send_to"] == "/api/v1/uploads"
    assert "direct upload (POST /api/v1/uploads)" in response.json()["detail"], "released clients search for this"
    assert (await directly(world, LARGE)).status_code == 202
    assert slug(await announce(world, LARGE + b"\0")) == (413, "too-large")


async def test_a_direct_upload_names_the_form_if_that_takes_the_file():
    async with running(max_upload_bytes=len(LARGE), max_file_bytes=4096) as world:
        problem = (await announce(world, LARGE)).json()

        assert problem["send_to"] == "/api/v1/images"
        assert "POST /api/v1/images" in problem["detail"], "released clients search for this"
        assert "send_to" not in (await announce(world, LARGE + b"\0")).json()


async def test_a_ticket_takes_the_larger_limit_unless_it_has_its_own(world):
    earlier = await ticket(world)
    await set_ticket_columns(world.images, max_bytes=4096)

    assert (await send(world, await ticket(world), LARGE)).status_code == 202
    for response in (
        await send(world, earlier, LARGE),
        await send(world, await ticket(world, max_bytes=10**9), LARGE + b"\0"),
    ):
        assert slug(response) == (413, "too-large")
        assert "/api/" not in response.json()["detail"]


def png(chunks, chunk_bytes):
    head = chunk_of(b"IHDR", struct.pack(">IIBBBBB", 4000, 4000, 8, 2, 0, 0, 0))
    return SIGNATURE + head + chunks * chunk_of(b"IDAT", bytes(chunk_bytes)) + chunk_of(b"IEND")


@pytest.mark.slow
def test_a_large_png_may_have_small_chunks():
    assert inspect(png(40_000, 1024), Limits(pixels=10**8)).size == (4000, 4000)


def test_a_file_on_disk_is_checked_piece_by_piece(tmp_path):
    (file := tmp_path / "large.png").write_bytes(png(1, 8 << 20))
    tracemalloc.start()
    try:
        inspect(file, Limits(pixels=10**8))
        assert tracemalloc.get_traced_memory()[1] < 2 << 20
    finally:
        tracemalloc.stop()


def test_a_window_shows_what_the_bytes_would(tmp_path):
    chance = random.Random(1)
    (path := tmp_path / "file").write_bytes(content := chance.randbytes(3 * WINDOW_BYTES))
    with path.open("rb") as file:
        window = FileWindow(file)
        for _ in range(2000):
            start = chance.randrange(4) * WINDOW_BYTES + chance.randrange(4 * chance.choice([1, 9999]))
            stop = start + chance.choice([0, 1, 8, WINDOW_BYTES - 1, WINDOW_BYTES + 1])
            assert window[start:stop] == content[start:stop]
            assert window[stop % len(content)] == content[stop % len(content)]
