"""How videos and camera raw files come in and go out, on fakes.

The decoders have their own tests.
"""

import sys
from contextlib import asynccontextmanager
from io import BytesIO

import pytest

from common.domain.images.rendition import Measured
from common.domain.processings.processing import parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import InvalidProcessing, PictureRefused
from common.formats import Format, Limits, samples
from common.formats.check_upload import recognize
from common.ports.render_calls import MeasureRequest
from gateway.dialects import Original
from tests.support.api.gateway import ORIGINAL
from tests.support.api.tickets import send, ticket
from tests.support.by_path import vector_urls as urls
from tests.support.by_path.sources import CAT, shop, signed
from tests.support.files.hostile_files import tiff
from worker.imaging.opening import measure
from worker.pool.files import Files

MP4 = b"\0\0\0\x18ftypmp42" + bytes(100)
FILM = "/s/shop/film.mp4"


@asynccontextmanager
async def cinema(**fields):
    """`reply`: what a worker measures.

    `asked`: the processing of each render.
    """
    async with shop(**fields) as world:
        call = world.ports.renders.call
        world.asked = []
        world.reply = Measured(width=640, height=360, pages=None, duration=12.5)
        world.origin.files["film.mp4"] = MP4

        async def measure_or_render(request):
            if isinstance(request, MeasureRequest):
                return world.reply
            world.asked.append(parse(request.processing))
            return await call(request)

        world.ports.renders.call = measure_or_render
        yield world


@pytest.mark.parametrize(
    ("content", "kind"),
    [
        (MP4, Format.MP4),
        (b"\0\0\0\x14ftypqt  " + bytes(8), Format.MOV),
        (samples.WEBM, Format.WEBM),
        (b"\x1a\x45\xdf\xa3\xa3\x42\x82\x88matroska", Format.MKV),
        (samples.DNG, Format.RAW),
        (b"\0\0\0\x18ftypcrx \0\0\0\1crx isom", Format.RAW),
        (tiff(), Format.TIFF),
        (b"\0\0\0\x18ftypiso8\0\0\0\0avisiso8", Format.AVIF),
        (b"\0\0\0\x18ftypM4A \0\0\0\0M4A isom", None),
        (b"The wide world", None),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_files_are_recognized_by_their_content(content, kind):
    assert recognize(content) is kind


async def test_a_video_has_a_duration_and_its_original_is_an_attachment():
    async with cinema() as world:
        image = (await world.upload(MP4, "film.mp4")).json()

        assert [image[name] for name in ("content_type", "width", "duration", "pages")] == [
            "video/mp4",
            640,
            12.5,
            None,
        ]
        assert image["frames"] is None
        assert (
            (await world.get(ORIGINAL, image["id"]))
            .headers["Content-Disposition"]
            .startswith('attachment; filename="film.mp4"')
        )


@pytest.mark.parametrize(("content", "option"), [(MP4, "video"), (samples.DNG, "raw")], ids=["video", "raw"])
async def test_tickets_and_sources_need_the_opt_in(content, option):
    async with cinema(pdf=True) as world:
        world.origin.files["a"] = content

        refused = await send(world, await ticket(world, pdf=True), content), await world.http.get("/s/shop/a")

        assert [(each.status_code, option in each.text) for each in refused] == [(415, True)] * 2
        assert (await send(world, await ticket(world, **{option: True}), content)).status_code == 202


@pytest.mark.parametrize(
    ("content", "module", "extra"), [(MP4, "av", "video"), (samples.DNG, "rawpy", "raw")], ids=["video", "raw"]
)
def test_a_worker_names_the_extra_that_it_lacks(content, module, extra, monkeypatch):
    monkeypatch.setitem(sys.modules, module, None)

    with pytest.raises(PictureRefused, match=f"the extra `{extra}`"):
        measure(Files(BytesIO(content), BytesIO()), "page:1", Limits(), DEFAULT_OPTIONS)


def test_second_has_one_canonical_form():
    assert [parse(f"flip|second:{each}").canonical for each in ("0", "10.0", ".12345")] == [
        f"second:{each}|flip" for each in ("0", "10", "0.123")
    ]
    with pytest.raises(InvalidProcessing):
        parse("second:-1")


@pytest.mark.parametrize(
    ("url", "second"),
    [
        (f"{FILM}?video-thumbnail=2.345", 2.3),
        (signed(f"{FILM}?video-thumbnail=2.345"), 2.345),
        (f"{FILM}?video-thumbnail=0", 0),
        (f"{FILM}?video-thumbnail=500", 13),
        (f"{FILM}?w=100", None),
        (f"{CAT}?w=10&video-thumbnail=2", None),
    ],
)
async def test_a_url_picks_the_frame(url, second):
    async with cinema(video=True, files=["mp4"]) as world:
        assert (await world.http.get(FILM)).content == MP4

        await world.http.get(url)

        assert [each.second and float(each.second) for each in world.asked] == [second]


async def test_a_url_gets_the_video_or_a_poster_or_learns_which_kinds_have_one():
    async with cinema(video=True, files=["mp4", "avi", "m4s"]) as world:
        world.origin.files |= {"old.avi": MP4, "part.m4s": MP4}

        for url in (f"{FILM}?fm=mp4", f"{FILM}?fm=MP4&w=9", "/s/shop/old.avi?t=3", "/s/shop/part.m4s?h=1"):
            assert (await world.http.get(url)).content == MP4
        poster = await world.http.get(f"{FILM}?video-thumbnail=auto")
        refused = await world.http.get("/s/shop/old.avi?w=160")

        assert (poster.status_code, poster.headers.get("Ignored-Parameters"), len(world.asked)) == (200, None, 1)
        assert (refused.status_code, "MP4" in refused.text) == (415, True)


def test_imgproxy_picks_a_videos_frame_and_ignores_that_for_a_picture():
    film = Original(Format.MOV, (640, 360), duration=12.5)

    assert urls.made("i/vts:2/w:50", film).canonical.startswith("second:2|resize:50")
    assert urls.made("i/vts:2/w:50", film).output_format(film.kind) is Format.JPEG
    assert urls.made("i/vts:2/w:50") == urls.made("i/w:50")


async def test_a_source_that_hides_faces_hides_them_in_posters():
    async with cinema(video=True, defaults="face-blur=50") as world:
        await world.http.get(f"{FILM}?video-thumbnail=2")

        assert [(each.second, each.hides_faces) for each in world.asked] == [(2, True)]


async def test_a_video_over_the_limit_names_the_setting():
    async with cinema(video=True) as world:
        object.__setattr__(world.app.state.gateway.uploads, "max_file_bytes", 50)

        response = await world.http.get(f"{FILM}?w=100")

        assert (response.status_code, "MAX_FILE_BYTES" in response.text) == (413, True)


async def test_info_has_the_size_of_the_named_page():
    async with cinema(pdf=True) as world:
        world.origin.files["a.pdf"] = b"%PDF-1.7\n" + bytes(100)
        url = "/imgproxy/info/_/pg:{}/plain/http://127.0.0.1:9/media/a.pdf"
        for page, width in enumerate((600, 800)):
            world.reply = Measured(width=width, height=700, pages=2)

            assert (await world.http.get(url.format(page))).json()["width"] == width
        assert (await world.http.get(url.format(2))).status_code == 422
