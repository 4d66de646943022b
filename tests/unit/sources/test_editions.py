"""Variants that earlier releases rendered wrongly are made again."""

from dataclasses import replace
from unittest.mock import Mock, patch
from uuid import uuid4

import pytest

from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.domain.sources.optimizations import Optimizations
from common.formats import Format
from gateway.sources.editions import EDITIONS
from gateway.sources.find_variant import VariantRequest
from tests.support.by_path.variants import another_gateway, watched
from tests.support.files.pictures import photo_jpeg

URL = "/s/shop/a.jpg"


async def stored_earlier(world, size, url):
    world.origin.files["a.jpg"] = photo_jpeg(*size)
    with patch.dict(EDITIONS, clear=True):
        assert (await world.http.get(url)).status_code == 200
        await another_gateway(world)
    world.calls.clear()


@pytest.mark.parametrize(
    ("size", "query", "renders"),
    [((64, 40), "", 1), ((65, 48), "?w=999", 1), ((64, 48), "", 0), ((65, 41), "?w=32", 0), ((65, 41), "?q=80", 0)],
)
async def test_only_a_variant_that_may_hold_edge_blocks_is_made_again(size, query, renders):
    async with watched() as world:
        await stored_earlier(world, size, URL + query)

        for _ in range(2):
            assert (await world.http.get(URL + query)).status_code == 200
            await another_gateway(world)

        assert len(world.calls) == renders


@pytest.mark.parametrize(
    ("options", "others"),
    [
        ({}, []),
        ({"for_placeholder": True}, []),
        ({"options": RenderOptions(optimizations=Optimizations.LOSSLESS_WEBP)}, []),
        ({"options": RenderOptions(optimizations=Optimizations.PALETTE)}, [Format.PNG]),
    ],
)
def test_only_videos_raw_files_and_palettes_get_new_names(options, others):
    def is_renamed(kind):
        request = VariantRequest(Mock(id=uuid4(), content_type=kind.value), parse("resize:32"), Mock(), **options)
        with patch.dict(EDITIONS, {1: EDITIONS[1]}, clear=True):
            return replace(request).id != request.id

    assert {*filter(is_renamed, Format)} == {Format.MP4, Format.MOV, Format.WEBM, Format.MKV, Format.RAW, *others}
