"""Watermarks in the URLs of imgix, imgproxy and thumbor.

The tests cover their steps, who may choose them, and where their pictures come from.
"""

import random
from dataclasses import replace

import pytest

from common.config.sources import SourceSettings
from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.domain.sources.source import SourcePath
from common.errors import ImageNotFound, InvalidLink, InvalidParameter, InvalidProcessing, PictureRefused
from gateway.dialects import imgix, imgproxy, thumbor
from gateway.dialects.url_parser import ParsedRequest
from gateway.url_settings import served_sources
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, TellingRenderer, images, shop, shown, signed
from tests.support.by_path.watermark_urls import ADDRESS, CONFIG, LOGO, PHOTO, parser
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually
from tests.support.worlds.fakes import FakeRenderer


def short(processing):
    return "|".join(step.canonical for step in processing.steps).replace(f"watermark:{LOGO.id}:at", "mark")


def steps(dialect, text):
    read = {
        "imgix": lambda: imgix.parse(text, {}),
        "imgproxy": lambda: imgproxy.parse(f"/{text}/plain/a.jpg", CONFIG),
        "thumbor": lambda: thumbor.parse(f"{text}/a.jpg", thumbor.Config()),
    }
    options = read[dialect]()
    return ParsedRequest(SourcePath(parser().sources["open"], "a.jpg"), options, True).processing(
        PHOTO, (LOGO,) * len(options.marks)
    )


def unsigned(url, config=CONFIG, **fields):
    request = parser(config, **fields).parse(*url.partition("?")[::2])
    return short(request.processing(PHOTO, (LOGO,) * len(request.mark_paths)))


@pytest.mark.parametrize(
    ("dialect", "text", "expected"),
    [
        ("imgix", "mark=logo.png", "mark:end+5:end+5:100p:100p:1:down"),
        (
            "imgix",
            "mark64=bG9nby5wbmc&markalign=top,center&markscale=30&markalpha=40",
            "mark:middle+0:start+5:30p:100p:0.4",
        ),
        ("imgix", "m=%2Fm.png&mw=160&mx=30&my=710", "mark:start+30:start+710:160:100p:1"),
        ("imgix", "w=300&dpr=2&mark=m.png&mark-w=0.5&mark-pad=10", "resize:600|mark:end+20:end+20:200:100p:1"),
        ("imgproxy", "wm:1", "mark:middle+0:middle+0:0:0:0.5"),
        ("imgproxy", "w:300/dpr:2/wm:0.8:soea:10:0.05:0.25", "resize:600|mark:end+20:end+5p:25p:25p:0.4"),
        ("imgproxy", "wm:1:re:20:30", "mark:tile+20:tile+30:0:0:0.5"),
        ("imgproxy", "pr:marked/w:0/wm:0", ""),
        ("thumbor", "filters:watermark(logo.png,0,-0,1):grayscale()", "mark:start+0:end+0:0:0:0.99|grayscale"),
        ("thumbor", "filters:watermark(http://a/b.png,center,-10p,50,none,20)", "mark:middle+0:end+10p:0:20p:0.5"),
    ],
)
def test_mark_becomes_a_step(dialect, text, expected):
    assert short(steps(dialect, text)) == expected


@pytest.mark.parametrize(
    ("dialect", "text"),
    [
        *(
            ("imgix", f"mark=m.png&{more}")
            for more in ("blend=a", "mark-tile=grid", "mark-fit=crop", "mark-align=up", "mark-rot=9")
        ),
        ("imgix", "mark=m.png%3Fw%3D20"),
        *(
            ("imgproxy", wrong)
            for wrong in ("wm:2", "wm:1:up", "wm:1:ch", "wm:1:ce:0:0:2", "wm:1/wmr:9", "wm:1/wmsh:2")
        ),
        *(("thumbor", f"filters:watermark({wrong})") for wrong in ("m.png", "m.png,left,0,0", "m.png,0,0,0,101")),
    ],
)
def test_mark_that_cant_be_drawn_is_refused(dialect, text):
    with pytest.raises(InvalidParameter):
        steps(dialect, text)


def test_workers_can_read_any_mark():
    choose = random.Random(1).choice
    numbers = ("0", "1", "0.0004", "0.5", "7", "-7", "100", "4096", "99999", "-999999999", "")
    for _ in range(300):
        a, b, c, d = (choose(numbers) for _ in range(4))
        dialect, text = choose(
            [
                ("imgix", f"mark=m&dpr=10&mark-x={a}&mark-w={b}&mark-scale={c}&mark-pad={d}"),
                ("imgproxy", f"wm:0.0004:{choose(['re', 'noea'])}:{a}:{b}:{c}"),
                ("thumbor", f"filters:watermark(m,{a}p,{b},{c},{d})"),
            ]
        )
        try:
            processing = steps(dialect, text)
        except InvalidParameter:
            continue
        assert parse(processing.canonical) == processing


def test_too_many_marks_are_refused():
    with pytest.raises(InvalidProcessing):
        steps("thumbor", "filters:" + ":".join(f"watermark({number}.png,0,0,0)" for number in range(6)))


@pytest.mark.parametrize(
    "url",
    [
        "/s/open/a.jpg?mark=http://localhost/own/secret.png",
        f"/thumbor/unsafe/filters:watermark(localhost/own/secret.png,0,0,0)/{ADDRESS}",
        f"/imgproxy/_/wm:1/plain/{ADDRESS}",
        f"/imgproxy/_/pr:marked/wm:0/plain/{ADDRESS}",
    ],
)
def test_unsigned_url_neither_chooses_nor_removes_a_mark(url):
    with pytest.raises(InvalidLink, match="watermark"):
        unsigned(url)


def test_presets_mark_needs_no_signature():
    assert unsigned(f"/imgproxy/_/pr:marked/plain/{ADDRESS}") == "resize:600|mark:middle+0:end+0:0:0:0.5"
    assert unsigned(f"/imgproxy/_/pr:marked/w:300/plain/{ADDRESS}") == "resize:300|mark:middle+0:end+0:0:0:0.5"
    with pytest.raises(InvalidParameter, match="IMGPROXY_WATERMARK_PATH"):
        unsigned(f"/imgproxy/_/pr:marked/plain/{ADDRESS}", imgproxy.Config(presets=CONFIG.presets))


@pytest.mark.parametrize(
    ("url", "after"),
    [
        ("/s/open/a.jpg?w=600&mark=&malph=0&mark-x=9999", ""),
        ("/s/open/a.jpg?w=6000&dpr=0.1", ""),
        ("/s/open/a.jpg?w=600&h=900&fit=fill", "|pad:600x900"),
        (f"/imgproxy/_/w:600/plain/{ADDRESS}", ""),
        (f"/thumbor/unsafe/600x0/{ADDRESS}", ""),
    ],
)
def test_unsigned_url_cant_avoid_the_default_mark(url, after):
    assert (
        unsigned(url, defaults="mark=https://own.test/logo.png&mark-w=80")
        == f"resize:600|mark:end+5:end+5:80:100p:1{after}"
    )


@pytest.mark.parametrize(
    ("address", "problem"), [("http://localhost/bobs/m.png", "owner"), ("http://localhost/m.png", "origin")]
)
def test_mark_lies_in_a_source_of_the_same_owner(address, problem):
    with pytest.raises(InvalidParameter, match=problem):
        unsigned("/s/open/a.jpg", defaults=f"mark={address}")


async def test_mark_is_a_copy_and_new_bytes_give_new_pictures():
    async with shop(max_age=0) as world:
        world.origin.files["logo.jpg"] = photo_jpeg(20, 10)
        url = signed(f"{CAT}?w=32&mark=logo.jpg")
        first = await shown(world, url)
        [logo] = [image["id"] for image in await images(world) if image["key"] == "shop/logo.jpg"]
        assert f"resize:32|watermark:{logo}:at:" in first

        world.origin.files["logo.jpg"] = photo_jpeg(22, 10)

        async def has_another_mark():
            response = await world.http.get(url)
            return response.is_success and "watermark:" in response.text and logo not in response.text

        await eventually(has_another_mark, "the new mark")


async def test_brief_404_of_the_mark_changes_no_picture():
    async with shop(defaults="mark=logo.jpg", max_age=0) as world:
        logo = world.origin.files["logo.jpg"] = photo_jpeg(20, 10)
        marked = await shown(world, CAT)

        del world.origin.files["logo.jpg"]
        assert await shown(world, CAT) == marked
        world.origin.files["logo.jpg"] = logo
        assert await shown(world, CAT) == marked


@pytest.mark.parametrize(
    "change", [None, {"trashed": True}, {"key": "private/logo.jpg"}], ids=["deleted", "trashed", "moved"]
)
async def test_uploaded_mark_is_gone_as_soon_as_its_owner_takes_it(change):
    async with shop(defaults="mark=logo.jpg") as world:
        address = f"/api/v1/images/{await world.uploaded(key='shop/logo.jpg', processing='none')}"
        await shown(world, CAT)

        await world.http.request("PATCH" if change else "DELETE", address, json=change, headers=ALICE)

        assert (await world.http.get(CAT)).status_code == 422


@pytest.mark.parametrize("how", ["purged", "deleted", "hidden"])
async def test_origins_mark_has_no_grace_after_its_owner_has_acted(how, tmp_path):
    private = {"own": {"origin": f"{tmp_path}/own", "owner": "alice"}}
    (tmp_path / "own").mkdir()
    async with shop(beside=private, origin=str(tmp_path), defaults="mark=logo.jpg", max_age=0) as world:
        world.origin.files["logo.jpg"] = photo_jpeg(20, 10)
        marked = await shown(world, CAT)
        logo = await world.images.by_key("alice", "shop/logo.jpg")
        if how == "hidden":
            world.origin.links["logo.jpg"] = "own/logo.jpg"
        else:
            del world.origin.files["logo.jpg"]
            assert await shown(world, CAT) == marked
            call = ("POST", "/api/v1/purges") if how == "purged" else ("DELETE", f"/api/v1/images/{logo.id}")
            assert (await world.http.request(*call, json={"key": logo.key}, headers=ALICE)).is_success

        assert (await world.http.get(CAT)).status_code == 422


def test_another_source_can_neither_skip_nor_weaken_a_default_mark():
    given = {
        "all": {"origin": "http://localhost/", "public": True},
        "faint": {"origin": "http://localhost/faint/", "public": True, "defaults": "mark=logo.png&mark-alpha=10"},
        "paid": {"origin": "http://localhost/paid/", "public": True, "defaults": "mark=logo.png"},
    }
    urls = replace(parser(), sources=served_sources(SourceSettings(sources=given)))

    def steps_of(path):
        return short(urls.parse(path, "").processing(PHOTO, (LOGO,)))

    with pytest.raises(ImageNotFound):
        urls.parse("/s/all/paid/a.jpg", "")
    assert steps_of("/s/faint/http%3A%2F%2Flocalhost%2Fpaid%2Fa.jpg") == steps_of("/s/paid/a.jpg")


@pytest.mark.parametrize("files", [{}, {"logo.jpg": b"no picture"}])
async def test_picture_without_its_mark_is_an_error_that_isnt_cached(files):
    async with shop(defaults="mark=logo.jpg", fallback="cat.jpg") as world:
        world.origin.files |= files
        for url in CAT, "/s/shop/missing.jpg":
            response = await world.http.get(url)
            assert (response.status_code, response.headers["Cache-Control"]) == (422, "no-store")


async def test_damaged_mark_is_refused_and_both_copies_stay(monkeypatch):
    async def render(self, source, target, processing, owner, marks=(), shared=None, *, options=DEFAULT_OPTIONS):
        if processing.marks:
            raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The watermark can't be used.", processing.marks[0])
        return await FakeRenderer.render(self, source, target, processing, owner)

    monkeypatch.setattr(TellingRenderer, "render", render)
    async with shop(defaults="mark=logo.jpg") as world:
        world.origin.files["logo.jpg"] = photo_jpeg(20, 10)
        response = await world.http.get(CAT)

        assert (response.status_code, response.headers["Cache-Control"]) == (415, "no-store")
        assert {image["key"] for image in await images(world)} == {"shop/cat.jpg", "shop/logo.jpg"}


@pytest.mark.parametrize(
    ("settings", "warning"),
    [
        ({"imgproxy_watermark_path": "/elsewhere/logo.png"}, "IMGPROXY_WATERMARK_PATH isn't under"),
        ({"imgproxy_watermark_url": "http://localhost/logo.png"}, "IMGPROXY_WATERMARK_URL isn't under"),
        ({"imgproxy_watermark_opacity": 0.5}, "IMGPROXY_WATERMARK_OPACITY has no effect"),
        ({"imgproxy_watermark_url": "http://localhost/open/logo.png"}, ""),
    ],
)
async def test_setting_that_cant_be_honoured_gets_a_warning(settings, warning, monkeypatch):
    warnings = []
    monkeypatch.setattr("common.config.sources.warn_once", warnings.append)
    # A command loads the settings once before it adds the sources of its options.
    SourceSettings(**settings)
    async with shop(settings, origin="http://localhost/open/"):
        assert [each[: len(warning)] for each in set(warnings)] == [warning] * bool(warning)
