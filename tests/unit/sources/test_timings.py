"""What a response by path, its log line and the metrics say about where the time went."""

import asyncio

import pytest
from structlog.testing import capture_logs

from tests.support.by_path.sources import CAT, counted, shop, signed


def stages(response):
    return {
        name: float(time)
        for name, time in (each.split(";dur=") for each in response.headers["Server-Timing"].split(", "))
    }


async def test_only_the_stages_that_ran_are_named():
    async with shop() as world:
        before = counted("sent_bytes"), counted("render_seconds")
        with capture_logs() as logged:
            responses = [
                await world.http.get(url) for url in (f"{CAT}?w=32", f"{CAT}?w=16", f"{CAT}?w=16", "/s/shop/no.jpg")
            ]

    assert [(each.headers.get("Cache-Status"), [*stages(each)]) for each in responses] == [
        ("image-processor; fwd=miss", ["fetch", "queue", "render", "total"]),
        ("image-processor; fwd=miss", ["queue", "render", "total"]),
        ("image-processor; hit", ["total"]),
        (None, ["fetch", "total"]),
    ]
    line = next(each for each in logged if each["event"] == "request")
    first = responses[0]
    assert (line["source"], line["format"], line["bytes"]) == (
        "shop",
        first.headers["Content-Type"][6:],
        len(first.content),
    )
    assert all(line[f"{name}_milliseconds"] == stages(first)[name] for name in ("fetch", "queue", "render"))
    assert counted("sent_bytes") - before[0] == sum(len(each.content) for each in responses[:3])
    assert counted("render_seconds") > before[1]


async def test_every_request_that_shares_a_slow_render_blames_it(monkeypatch):
    async with shop() as world:
        await world.http.get(f"{CAT}?w=32")
        render = world.renderer.render

        async def slowly(*arguments, **options):
            await asyncio.sleep(0.05)
            return await render(*arguments, **options)

        monkeypatch.setattr(world.renderer, "render", slowly)
        responses = await asyncio.gather(*(world.http.get(f"{CAT}?w=16") for _ in range(3)))

    for timing in map(stages, responses):
        assert 45 <= timing["render"] <= timing["total"] - timing["queue"] + 0.2


async def test_a_revalidated_picture_is_no_hit():
    async with shop() as world:
        responses = [await world.http.get(f"{CAT}?w=32&v={version}") for version in (1, 2)]

    assert [each.headers["Cache-Status"] for each in responses] == [
        "image-processor; fwd=miss",
        "image-processor; fwd=stale",
    ]


@pytest.mark.parametrize(("public", "allowed"), [(True, "*"), (False, None)])
async def test_only_public_sources_show_their_timings_to_scripts(public, allowed):
    async with shop(public=public) as world:
        response = await world.http.get(signed(f"{CAT}?w=32"))

    assert (response.status_code, response.headers.get("Timing-Allow-Origin")) == (200, allowed)
