"""The step `text` everywhere but in the pixels: its grammar, links, presets, imgix's `txt` and the Python client."""

from urllib.parse import unquote
from uuid import uuid4

import pytest
from hypothesis import given
from hypothesis import strategies as st

from common.config.value_parsing import _parse_mapping
from common.domain.delivery.link import canonical_link_steps, link_path, slashes_to_bars
from common.domain.processings.processing import MAX_WITH_TEXTS, parse
from common.errors import InvalidParameter, InvalidProcessing, SignatureNeeded, UnsupportedOptions
from common.formats import Format
from gateway.dialects import Original, imgix
from gateway.links.check_link import verify_link
from image_processor_client import LinkSigner, text
from tests.support.by_path.source_urls import parsed, signed

KEY = bytes(16)
PICTURE = Original(Format.JPEG, (1200, 800))
USUAL_TXT = "size=12:color=000000:at=bottom-right:pad=10"
pieces = st.sampled_from([*'|:/"~=\n +%#×', "|format:auto|", "/expires:1", "/crop:", "JPG"]) | st.characters(
    categories=["L", "So"]
)
texts = st.lists(pieces, min_size=1, max_size=12).map("".join).filter(str.strip)


def quoted(content):
    return '"' + content.replace('"', '""') + '"'


def by_path(url, **fields):
    return parsed(url, **fields).processing(PICTURE).canonical.removesuffix("|quality:80")


@pytest.mark.parametrize(
    ("written", "canonical"),
    [
        ("text:Sale", "text:~U2FsZQ"),
        (' TEXT : "Sale" : Size = 5P : color=#FFFFFFFF : at=Bottom-Left', "text:~U2FsZQ"),
        ("text:~U2FsZQ:weight=bold:at=centre:size=040.50", "text:~U2FsZQ:size=40.5:at=center:weight=bold"),
        ('text:Sale:font="Noto  Sans":background=00000080', "text:~U2FsZQ:background=00000080:font=~Tm90byBTYW5z"),
        ('text:"a\r\nb\tc"', "text:~YQpiIGM"),
        ("text:“a”", "text:~4oCcYeKAnQ"),
    ],
)
def test_text_has_one_canonical_form(written, canonical):
    assert parse(written).canonical == canonical
    assert parse(canonical) == parse(written)


@pytest.mark.parametrize(
    ("written", "advice"),
    [
        *((each, "is empty") for each in ("text", 'text:""', 'text:" "', "text:a:font=")),
        *((each, "has a quote") for each in ('text:"a', 'text:a"b"', 'text:a="b"', 'text:"a"b"', 'text:"a|flip')),
        *((each, "in quotes") for each in ("text:~5", "text:~me!", "text:~home", 'text:"\ud800"', "text:\ud800")),
        *((each, "straight quotes") for each in ("text:“Sale: now”", "text:a:colour=ffffff")),
        ('text:"a\0"', r"U\+0000"),
        ("text:" + "a" * 201, "200 characters, and has 201"),
        ("text:a:size=0", "size takes"),
        ("text:a:width=101p", "width takes"),
        ("text:a:color=red", "RRGGBB"),
        ("text:a:pad=1:pad=2", "once"),
        ('text:"A|b":align=up', r'^text:"A\|b":align=up: align takes'),
        ("|".join(["text:" + "😀" * 200] * 3), "too long together"),
        ("text:" + "a" * MAX_WITH_TEXTS, "2600 if it draws a text"),
    ],
)
def test_wrong_text_says_what_to_do(written, advice):
    with pytest.raises(InvalidProcessing, match=advice) as caught:
        parse(written)
    assert caught.value.detail.isprintable()


def test_two_longest_texts_fit_into_a_link():
    step = f'text:{"😀" * 200}:size=6p:background=00000080:at=top-left:font="Noto Sans Display"'
    canonical = canonical_link_steps(f"resize:1200x630:fill|{step}|{step}|format:auto")
    link = verify_link((KEY,), link_path(KEY, uuid4(), canonical))
    assert [each.text for each in link.steps.steps[1:]] == ["😀" * 200] * 2


@given(texts)
def test_any_text_stays_text_in_every_way_to_write_it(content):
    expected = parse(f"resize:4x3:fill:0.3x1|text:{quoted(content)}:at=top")
    assert expected.steps[1].text == content
    assert parse(expected.canonical) == expected
    for step in (text(content, at="top"), f"text:{quoted(content)}:at=top"):
        assert parse(slashes_to_bars(f"resize:4x3:fill:0.3x1/{step}")) == expected
        url = LinkSigner("", KEY.hex()).link({"id": uuid4(), "focus": (0.3, 1)}, f"resize:4x3:fill|{step}")
        link = verify_link((KEY,), unquote(url))
        assert (link.steps, link.picks_format, link.expires_at) == (expected, False, None)


def test_link_signed_by_hand_may_have_a_quoted_text():
    link = verify_link((KEY,), link_path(KEY, uuid4(), 'text:"a/expires:1"|flip'))
    assert (link.steps, link.expires_at) == (parse('text:"a/expires:1"|flip'), None)


def test_builder_writes_options_and_lets_none_become_a_step():
    step = text("Sale", size=100 / 3, color="#ff0000", at=(0.5, 0.25), pad=0, font="Noto Sans")
    assert parse(step).canonical == "text:~U2FsZQ:size=33.333:color=ff0000:at=0.5x0.25:pad=0:font=~Tm90byBTYW5z"
    for content, options in (" ", {}), ("a" * 201, {}), ("a", {"color": "ffffff|blur:9"}), ("a", {"at": "top/flip"}):
        with pytest.raises(ValueError, match=r"characters|one number or word"):
            text(content, **options)


def test_list_of_presets_is_not_split_within_a_text():
    presets = _parse_mapping('a=text:"x, b=""1""; c=2":font="d,e=f",g=flip;h=text:"i"')
    assert presets == {"a": 'text:"x, b=""1""; c=2":font="d,e=f"', "g": "flip", "h": 'text:"i"'}


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("txt=Hi+%22you%22|flip", f'text:"Hi ""you""|flip":{USUAL_TXT}'),
        ("txt64=fkhp&w=600&steps=flip&txt-size=undefined", f'resize:600|text:"~Hi":{USUAL_TXT}|flip'),
        (
            "t=0&tsz=20&tc=8f00&ta=middle,center&txtpad=0&txt-width=0.5",
            "text:0:size=20:color=ff000088:at=center:pad=0:width=50p",
        ),
        ("txt=a&dpr=2&txt-width=99&txt-align=top&txt-color=white", "text:a:size=24:at=top-right:pad=20:width=198"),
        ("txt=a&txt-font=Noto+Serif,Bold", f'text:a:{USUAL_TXT}:font="Noto Serif":weight=bold'),
        ("txt=a&txt-font64=c2Fucy1zZXJpZg", f"text:a:{USUAL_TXT}"),
        ("txt-size=9&w=600", "resize:600"),
        (f"steps=text:{'😀' * 200}|text:{'😀' * 200}", f"text:{'😀' * 200}|text:{'😀' * 200}"),
    ],
    ids=lambda value: value[:20],
)
def test_txt_becomes_the_step(query, expected):
    assert by_path(signed("/a.jpg", query)) == parse(expected).canonical


@pytest.mark.parametrize("more", ["txt-shad=5", "txt-fit=max", "txt-font=serif,italic"])
def test_txt_option_that_the_service_lacks_is_refused(more):
    with pytest.raises(UnsupportedOptions):
        imgix.parse(f"txt=a&{more}", {})


@pytest.mark.parametrize(
    "query", ["txt=%00", "txt64=_w", f"txt={'a' * 201}", "txt=a&txt-align=up", "txt=a&txt-size=-1"]
)
def test_wrong_txt_names_its_parameter(query):
    with pytest.raises(InvalidParameter, match=r"^txt"):
        imgix.parse(query, {})


def test_unsigned_text_needs_leave_and_shrinks_with_the_picture():
    url = "/s/p/a.jpg?w=2400&txt=a&txt-size=100"
    with pytest.raises(SignatureNeeded, match="text"):
        by_path(url)
    assert by_path(url, unsigned=("text",)) == "text:~YQ:size=50:color=000000:at=bottom-right:pad=5"
    assert not imgix.parse("preset=p&txt=a", {"p": parse("flip")}).rights.is_preset


@pytest.mark.parametrize("query", ["", "txt=", "txt-color=0000", "tsz=1"])
def test_unsigned_url_cannot_change_a_default_text(query):
    assert by_path(f"/s/p/a.jpg?{query}", defaults="txt=a") == f"text:~YQ:{USUAL_TXT}"
