"""Galleries, editors and mail programs append times and trackers to finished URLs, sometimes with a second `?`."""

import hashlib
import re
from pathlib import Path
from urllib.parse import quote

import pytest

from common.config.settings import load
from common.errors import InvalidLink, WrongConfiguration
from gateway.dialects.imgix import times
from gateway.url_settings import build_url_parser
from gateway.url_settings.defaults import check_defaults
from tests.support.by_path.sources import CAT, NEW, made, shop, shown, signed, status

ROOT = Path(__file__).parents[3]
TIME = "1736089200"
TIMES = [
    *(TIME, f"{TIME}123", f"{TIME}123456", f"{TIME}123456789", f"{TIME}.25", "638716860000000000"),
    *("20250105", "202501051500", "20250105150000", "20250105150000123", "20250105-150000", "20250105T150000Z"),
    *("2025-01-05", "2025-01-05T15:00:00.000Z", "2025-01-05 15:00:00+01:00", "2025-01-05_15-00-00"),
    *("Sun, 05 Jan 2025 15:00:00 GMT", "Sun Jan 05 2025 16:00:00 GMT+0100 (Central European Standard Time)"),
]


def parsed(url, **fields):
    source = {"origin": "http://localhost/", "public": True} | fields
    path, _, query = url.partition("?")
    return build_url_parser(load(sources={"shop": source})).parse(path, query)


@pytest.mark.parametrize(
    ("query", "plain"),
    [
        (f"w=20?{TIME}", "w=20"),
        (f"{TIME}?w=20", "w=20"),
        ("?w=20", "w=20"),
        ("w=20?", "w=20"),
        ("v=2?w=20", "w=20"),
        (f"t={TIME}?w=20", "w=20"),
        (f"w=20?t={TIME}", "w=20"),
        (f"w=20&h=20&fit=crop?{TIME}", "w=20&h=20&fit=crop"),
        ("auto=format?w=20&amp;h=10?fit=crop", "auto=format&w=20&h=10&fit=crop"),
        ("dl=a.jpg?w=20", "w=20"),
    ],
)
async def test_a_second_question_mark_separates_parameters(query, plain):
    async with shop() as world:
        assert await shown(world, f"{CAT}?{query}") == await shown(world, f"{CAT}?{plain}")


@pytest.mark.parametrize("name", ["txt", "dl", "v"])
async def test_a_question_mark_in_a_signed_value_begins_no_parameter(name):
    """An application may sign a visitor's words, and escape only their `&`."""
    async with shop() as world:
        assert "blur" in await shown(world, signed(f"{CAT}?blur=400&{name}=Hi?blur=0"))


@pytest.mark.parametrize("before", ["w=20", TIME, "x", "dl=a.jpg", f"t={TIME}"])
async def test_a_second_question_mark_allows_nothing_that_needs_a_signature(before):
    async with shop() as world:
        for parameter in "blur=400", "txt=Sold", "t=Sold", "mark=cat.jpg", "steps=flip":
            assert await status(world, f"{CAT}?{before}?{parameter}") == 403
        assert await status(world, f"{signed(f'{CAT}?{before}&blur=400')}?blur=0") == 403


def test_a_question_mark_stays_in_a_text_and_in_an_address():
    assert parsed(f"{CAT}?dl=why?not?.jpg").options.filename == "why?not?.jpg"
    assert parsed(f"{CAT}?dl=why?.jpg?{TIME}").options.filename == "why?.jpg"
    assert parsed(signed(f"{CAT}?mark=http://localhost/get?w=7")).mark_paths[0].query == "w=7"


async def test_a_question_mark_in_a_text_is_drawn():
    async with shop() as world:
        for query in "txt=Why?", "t=Why?%20So", "steps=text:%22Why?w=2%22":
            encoded = query.replace("?", "%3F")
            assert await shown(world, signed(f"{CAT}?{query}")) == await shown(world, signed(f"{CAT}?{encoded}"))


@pytest.mark.parametrize("time", TIMES)
async def test_a_time_is_no_text(time):
    async with shop() as world:
        plain = await shown(world, f"{CAT}?w=20")

        for written in quote(time), quote(time, safe=":+,()"):
            assert await shown(world, f"{CAT}?w=20&t={written}") == plain
        assert await shown(world, signed(f"{CAT}?w=20&t={quote(time)}")) == plain


async def test_any_other_text_needs_a_signature():
    async with shop() as world:
        for text in "t=Sold", f"txt={TIME}", "t=2", "t=2025", f"t={TIME}+Sold", f"txt=Sold&t={TIME}":
            assert await status(world, f"{CAT}?w=20&{text}") == 403


async def test_a_time_leaves_the_text_of_the_defaults():
    async with shop(defaults="txt=Draft") as world:
        with_text = await shown(world, CAT)

        assert "text:" in with_text
        assert await shown(world, f"{CAT}?t={TIME}") == with_text
        assert await shown(world, signed(f"{CAT}?t={TIME}")) == with_text


def test_defaults_do_not_lose_a_text_that_looks_like_a_time():
    with pytest.raises(WrongConfiguration, match=r"^SOURCES: shop: defaults: .*write txt"):
        check_defaults("shop", "t=2025-01-05")


@pytest.mark.parametrize("path", [CAT, "/thumbor/unsafe/9x9/http://localhost/a.jpg"])
def test_a_time_is_no_version(path):
    """Galleries append a new one at every view. As versions, those would use up the source's budget."""
    for query in f"w=9&t={TIME}", f"w=9?{TIME}", f"w=9&{TIME}":
        assert parsed(f"{path}?{query}").version == ""
    assert parsed(f"{path}?w=9?v={TIME}").version == TIME


def test_the_loader_for_next_knows_the_same_times():
    loader = (ROOT / "client/js/next-queries.js").read_text()
    assert re.findall(r"^  /\^(.+)\$/,$", loader, re.MULTILINE) == list(times.TIMES)


@pytest.mark.parametrize(
    "appended",
    [
        "&mc_cid=1&mc_eid=2",
        *(f"&{name}=a1" for name in ("_hsenc", "mkt_tok", "msclkid", "igsh", "srsltid", "_gl", "ref", "trk")),
        *("?mc_cid=1", "&amp;mc_cid=1", f"?{TIME}", f"&t={TIME}", "&x", "&", "?"),
    ],
)
async def test_a_signed_url_takes_any_tracker(appended):
    async with shop(public=False) as world:
        world.origin.files["cat.jpg"] = NEW
        for url in signed(f"{CAT}?w=20"), signed(f"{CAT}?w=20&v=2"):
            assert await shown(world, url + appended) == made(NEW, "resize:20|quality:80")
        assert parsed(signed(CAT) + appended).version == ""


@pytest.mark.slow
def test_no_parameter_of_the_manual_may_follow_the_signature():
    manual = (ROOT / "docs/reference/parameters.md").read_text()
    first_cells = re.findall(r"^\| (`[a-z0-9-]+`[^|]*)\|", manual.partition("## Descriptions")[0], re.MULTILINE)
    names = {name for cell in first_cells for name in re.findall("`(.+?)`", cell)}
    assert {"w", "fit", "dl", "txt-size"} < names

    accepted = []
    for name in (*names, "v", "cb", "W", "w64", "width", "t", "pixelate", "blend", "vib"):
        for appended in f"&{name}=1", f"&mc_cid=1&amp;{name}=1", f"?mc_cid=1?{name}=1":
            try:
                parsed(signed(CAT) + appended)
            except InvalidLink:
                continue
            accepted.append(appended)
    assert accepted == []


def test_imgixs_signature_may_cover_an_unknown_name_before_a_tracker():
    signature = hashlib.md5(b"token/cat.jpg?w=9&ixlib=js", usedforsecurity=False).hexdigest()

    assert parsed(f"{CAT}?w=9&s={signature}&ixlib=js&mc_cid=1", imgix_token="token").is_signed
