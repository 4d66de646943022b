"""An SVG is recognized however a tool wrote it, and has the size that a browser gives it."""

import random
from contextlib import suppress
from pathlib import Path

import pytest

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.check_upload import inspect, inspect_quickly
from tests.support.files.mutations import mutated

FILES = sorted((Path(__file__).parents[2] / "data" / "svg").glob("*.svg"))
PLAIN = '<svg xmlns="http://www.w3.org/2000/svg" width="200" height="100"><rect width="9" height="9"/></svg>'
LAUGHS = '<!ENTITY a0 "ha">' + "".join(f'<!ENTITY a{level + 1} "{f"&a{level};" * 10}">' for level in range(9))
WRITTEN = {
    **{path.name: path.read_bytes() for path in FILES},
    **{name: ("\ufeff" + PLAIN + "\r\n").encode(name) for name in ("utf-8", "utf-16-le", "utf-16-be")},
    "utf-16 without a mark": f'<?xml version="1.0" encoding="UTF-16"?>{PLAIN}'.encode("utf-16-be"),
    "shift-jis": f'<?xml version="1.0" encoding="Shift_JIS"?><!-- 写真 -->{PLAIN}'.encode("shift-jis"),
    "a long licence": f"\n<!-- <html> {'free ' * 3000}-->{PLAIN}<!-- end -->\n".encode(),
    "doctype": f'<!DOCTYPE svg PUBLIC "-//W3C//DTD SVG 1.1//EN" "svg11.dtd">{PLAIN}'.encode(),
    "size in an entity": b'<!DOCTYPE svg [<!ENTITY w "200">]><svg width="&w;" height="100"/>',
    "prefix": b'<s:svg xmlns:s="http://www.w3.org/2000/svg" width="200" height="100"></s:svg >',
    "no xmlns": b"<svg\nwidth='200' height='100' stroke-width='3'/>",
    "a diagram in the root": PLAIN.replace("<svg", f'<svg content="{"&lt;a&gt;" * 20_000}"').encode(),
}


@pytest.mark.parametrize("name", WRITTEN)
def test_it_is_recognized_however_it_is_written(name, inspected):
    found = inspected(WRITTEN[name])
    assert (found.kind, found.size) == (Format.SVG, (200, 100))


@pytest.mark.parametrize(
    ("attributes", "size"),
    [
        ('width="1in" height="72pt"', (96, 96)),
        ('width="2.54cm" height="6pc"', (96, 96)),
        ('width="2em" height=" 1e2PX "', (32, 100)),
        ('width="40" height="40" viewBox="0 0 2000000 1000000"', (40, 40)),
        ('viewBox="-5,-5, 20.5 , 10.4"', (21, 10)),
        ('width="100%" height="100%" viewBox="0 0 20 10"', (20, 10)),
        ('width="60" viewBox="0 0 20 10"', (60, 30)),
        ('width="auto" height="60" viewBox="0 0 20 10"', (120, 60)),
        ('width="60"', (60, 150)),
        ('height="60" viewBox="0 0 0 10"', (300, 60)),
        ('width="0.1" height="0.1"', (1, 1)),
        ("", (300, 150)),
        ('viewBox="0 0 29700 21000"', (29_700, 21_000)),
        ('viewBox="0 0 1e12 5e11"', (2_000_000_000, 1_000_000_000)),
    ],
)
def test_the_size_is_a_browsers(attributes, size):
    assert inspect(f"<svg {attributes}/>".encode(), Limits()).size == size


@pytest.mark.parametrize("attributes", ['width="3e9"', 'width="1e999"', 'width="9" viewBox="0 0 1e999 1e999"'])
def test_a_huge_one_is_refused(attributes):
    with pytest.raises(TooLarge, match="smaller width and height"):
        inspect(f"<svg {attributes}/>".encode(), Limits())


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (f"<!DOCTYPE svg [{LAUGHS}]><svg>&a9;</svg>", "nested entities"),
        ('<!DOCTYPE svg [<!ENTITY a "b"><!ENTITY c "&#38;a;">]><svg/>', "nested entities"),
        (f'<!DOCTYPE svg [<!ENTITY a "{"a" * 9000}">]><svg id="{"&a;" * 9000}"/>', "expand to megabytes"),
        ('<!DOCTYPE svg [<!ENTITY a SYSTEM "other.txt">]><svg>&a;</svg>', "external"),
        (f"<!DOCTYPE svg [{'<!ATTLIST svg a CDATA #IMPLIED>' * 2000}]><svg/>", "more parts"),
        (f'<svg id="{"a" * (2 << 20)}"/>', "more than 2 MiB"),
        ("<svg width=9/>", "not well-formed"),
        ('<svg width="0"/>', "is 0"),
        ("<!DOCTYPE svg><html></html>", "root element is not svg"),
        (f"<!doctype html><body>{PLAIN}</body>", "web page"),
        (f'<?xml version="1.0"?><feed>{PLAIN}</feed>', "not an image"),
    ],
    ids=lambda value: value[:24],
)
def test_a_bad_one_is_refused_with_the_reason(text, reason):
    with pytest.raises(UnsupportedMedia, match=reason):
        inspect(text.encode(), Limits())


def test_one_that_is_cut_anywhere_is_refused():
    for length in range(len("<svg "), len(PLAIN)):
        with pytest.raises(UnsupportedMedia, match="cut off"):
            inspect(PLAIN[:length].encode(), Limits())


def test_a_long_root_is_not_read_on_the_event_loop():
    assert inspect_quickly(PLAIN.encode(), Limits())
    assert inspect_quickly(WRITTEN["a diagram in the root"], Limits()) is None


def test_a_mutated_one_is_refused_or_within_the_limits():
    dice = random.Random(59)
    whole = [content for content in WRITTEN.values() if len(content) < 1000]
    sizes = []
    for _ in range(1500):
        with suppress(UnsupportedMedia, TooLarge):
            sizes.append(inspect(mutated(dice.choice(whole), dice, whole), Limits()).size)
    assert len(sizes) > 20
    assert all(min(size) >= 1 and max(size) < 1 << 31 for size in sizes)
