"""The URLs of public projects in tests/data/urls, sent to the gateway on fakes and given to `check-urls`."""

import asyncio
import io
import re
from pathlib import Path

import pytest
from PIL import Image

from cli.moving.check_urls.access_log import requests_in
from cli.moving.check_urls.recognise import recognised
from cli.moving.check_urls.verdicts import Judge
from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.jobs.report import Tally
from common.usecases.fetch_file import MarkFiles
from tests.support.api.gateway import running
from tests.support.by_path.origins import FakeOrigin
from tests.support.files.pictures import jpeg, png
from tests.support.worlds.fakes import FakeRenderer
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

LISTS = Path(__file__).parents[2] / "data" / "urls"
# The lists have one host name for the image server and for its origin.
HOST = "img.example.com"
SITE = {"origin": "https://example.com/media/", "public": True}
FITTING = {
    "imgix": {
        "sources": {"site": SITE | {"host": HOST, "imgix_token": "example", "unsigned": ["blur", "sharpen", "trim"]}}
    },
    "imgproxy": {
        "sources": {
            "site": SITE
            | {"aliases": ["", "s3://bucket/", "gs://bucket/", "abs://bucket/"], "unsigned": ["sharpen", "trim"]}
        },
        "imgproxy_host": HOST,
        "imgproxy_key": b"example".hex(),
        "imgproxy_salt": b"example".hex(),
        # A log has only the presets' names.
        "imgproxy_presets": {
            "thumb": "rs:fill:150:150",
            "exercise_l": "rs:fit:1200:800",
            "p500x": "w:500",
            "sharp": "sh:0.7",
            "zoom_05": "z:0.5",
            "compressed95": "q:95",
            "recipe-cover-image": "rs:fill:800:600",
            "single1": "w:1000",
            "web_scr_lnd_335": "rs:fill:335:188",
        },
    },
    "thumbor": {
        "sources": {"site": SITE | {"aliases": [""], "unsigned": ["trim", "sharpen", "brightness", "contrast"]}},
        "thumbor_host": HOST,
        "thumbor_security_key": "example",
    },
}
SHOP = {"owner": "alice", "public": True, "cloudinary_url": "cloudinary://key:example@demo"}
FOR_CLOUDINARY = {
    "sources": {
        "shop": SHOP | {"unsigned": ["text", "corners", "sharpen", "blur", "trim", "rotate", "flip"]},
        "site": SITE | {"owner": "alice", "aliases": ["https://example.com/"]},
    },
    "presets": {"main1": "resize:800", "fit-1500w": "resize:1500:down"},
}


def files():
    photo = jpeg(Image.new("L", (2400, 1600)))
    drawing = png(Image.new("L", (1200, 900)))
    photos = (
        "sample.jpg",
        "photo",
        "photo.jpg",
        "2026/photo.jpg",
        "2026%2Fphoto.jpg",
        "my+photo.jpg",
        "photo.jpg?v=2",
        "get?id=7",
    )
    others = {"photo.svg": b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 200 100"/>', "photo.pdf": b"%PDF-1.7"}
    return dict.fromkeys(photos, photo) | dict.fromkeys(("photo.png", "logo.png", "m.png"), drawing) | others


async def upload_public_ids(world):
    world.ports.budgets["shop"] = WindowRateLimiter(600, 60)
    known = files()
    pictures = dict.fromkeys(("sample", "sample.jpg", "folder/sample"), "photo") | {
        "folder/logo": "logo.png",
        "drawing": "photo.svg",
    }
    for public_id, name in pictures.items():
        await world.uploaded(content=known[name], key=f"shop/{public_id}", processing="none")


async def work(world):
    requests = RequestRenderer(world.ports, FakeRenderer(), RenderSlots(1), MarkFiles(), Tally())
    await world.ports.renders.serve(requests.render, 1, asyncio.Event())


async def refusals(dialect, settings):
    """Returns the list, and the reasons of the gateway and of `check-urls` for each URL that they refuse."""
    urls = [re.sub("//[^/]+", f"//{HOST}", line, count=1) for line in (LISTS / f"{dialect}.txt").read_text().split()]
    by_gateway = {}
    by_command = {}
    async with running(**settings) as world:
        world.ports.origins["site"] = FakeOrigin(files())
        world.ports.budgets["site"] = WindowRateLimiter(600, 60)
        if dialect == "cloudinary":
            await upload_public_ids(world)
        worker = asyncio.create_task(work(world))
        judge = Judge(world.settings, world.app.state.gateway.url_parser)
        for url, request in zip(
            urls, requests_in(io.BufferedReader(io.BytesIO("\n".join(urls).encode()))), strict=True
        ):
            response = await world.http.get(url, headers={"Accept": "image/avif,image/webp,*/*"})
            assert response.status_code < 500, url
            if response.status_code != 200:
                by_gateway[url] = response.json()["detail"]
            known = recognised(request, world.app.state.gateway.url_parser, None)
            assert known, url
            if obstacles := judge.verdict(known, request).obstacles:
                by_command[url] = obstacles
        worker.cancel()
        await asyncio.wait([worker])
    return urls, by_gateway, by_command


@pytest.mark.slow
@pytest.mark.parametrize("dialect", FITTING)
async def test_nearly_all_are_served_with_fitting_settings(dialect):
    urls, by_gateway, by_command = await refusals(dialect, FITTING[dialect])

    assert by_command.keys() == by_gateway.keys()
    assert sum(url not in by_gateway for url in urls) >= 0.95 * len(urls), by_gateway


@pytest.mark.slow
@pytest.mark.parametrize("dialect", FITTING)
async def test_check_urls_agrees_when_settings_are_missing(dialect):
    host = {"sources": {"site": SITE | {"host": HOST}}} if dialect == "imgix" else {f"{dialect}_host": HOST}
    _, by_gateway, by_command = await refusals(dialect, {"sources": {"site": SITE}} | host)

    assert len(by_gateway) > 20
    assert by_command.keys() == by_gateway.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "served"),
    [(FOR_CLOUDINARY, 104), ({"sources": {"shop": SHOP, "site": SITE}}, 87)],
    ids=["fitting", "missing"],
)
async def test_share_of_cloudinarys_urls(settings, served):
    urls, by_gateway, by_command = await refusals("cloudinary", settings | {"cloudinary_host": HOST})

    assert by_command.keys() == by_gateway.keys()
    assert (len(urls) - len(by_gateway), len(urls)) == (served, 120), by_gateway
