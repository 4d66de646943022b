"""What a source's `unsigned`, `defaults` and `imgix_token` make of its URLs, and imgix's web proxy paths."""

from random import Random
from urllib.parse import quote

import pytest

from common.config.source_fields import read_source
from common.domain.processings.processing import parse
from common.domain.steps.unsigned import FURTHER_STEPS
from common.errors import ImageNotFound, InvalidLink, InvalidParameter
from common.formats import Format
from gateway.dialects import Original
from tests.support.by_path.source_urls import md5, parsed, signed, source
from tests.support.settings import refusal

PICTURE = Original(Format.PNG, (300, 200))
NOTHING = "effort:normal"


def steps(url, **fields):
    return parsed(url, **fields).processing(PICTURE).canonical.removesuffix("|quality:80")


def proxied(address):
    return "/" + quote(address, safe="")


@pytest.mark.parametrize(
    ("url", "name", "expected"),
    [
        ("/s/p/a.png?w=900&blur=10", "blur", "blur:2"),
        (
            "/imgproxy/_/t:10/rs:fill:900:900:1/plain/http://localhost/p/a.png",
            "trim",
            "trim:10|resize:900x900:fill",
        ),
        ("/thumbor/unsafe/trim/100x0/localhost/p/a.png", "trim", "trim:0|resize:100:down"),
    ],
)
def test_unsigned_allows_a_step_within_the_sizes(url, name, expected):
    assert steps(url, unsigned=frozenset({name})) == expected
    with pytest.raises(InvalidLink, match="needs a signature"):
        parsed(url, unsigned=frozenset({"pixelate"}))


def test_further_step_may_come_once():
    with pytest.raises(InvalidLink, match="blur more than once"):
        parsed("/thumbor/unsafe/filters:blur(2):blur(3)/localhost/p/a.png", unsigned=frozenset({"blur"}))


@pytest.mark.slow
def test_further_steps_keep_every_canvas_bounded():
    random = Random(57)
    numbers = (0, 1, 7, 250, 16000, 99999)
    for _ in range(600):
        width, height, pad = random.choices(numbers, k=3)
        fit = random.choice(("clip", "crop", "scale", "fill", "fillmax"))
        turn = random.choice((0, 90))
        url = random.choice(
            (
                (
                    f"/s/p/a.png?w={width}&h={height}&pad={pad}&fit={fit}&"
                    f"rot={turn}&rot-type=pivot&trim={random.choice(('', 'auto'))}"
                ),
                f"/s/p/a.png?w={width}&max-h={height}&fit={fit}&rot={turn}&mask=corners&corner-radius={pad}&blur=9&dpr=3",
                f"/imgproxy/_/t:1/rs:fit:{width % 16001}:{height % 16001}:1:1/pd:{pad % 16001}/plain/http://localhost/p/a.png",
                f"/thumbor/unsafe/trim/fit-in/{width % 4001}x{height % 4001}/filters:fill(red)/localhost/p/a.png",
            )
        )
        try:
            request = parsed(url, unsigned=FURTHER_STEPS, widths=random.choice(((), (64, 640))))
        except InvalidParameter:
            continue
        made = request.processing(PICTURE)
        assert parse(made.canonical) == made, url
        for _, (across, down) in made.sizes(PICTURE.size):
            is_cheap = (across - 2) * (down - 2) <= 1_000_000  # each margin is rounded by itself
            assert max(across, down) <= 601 or (request.options.enlarges and is_cheap), url


def test_defaults_need_no_signature_and_the_url_wins():
    defaults = "w=100&sharp=20&trim=auto"

    assert steps("/s/p/a.png?w=undefined", defaults=defaults) == "trim:10|resize:100:down|sharpen:1"
    assert steps("/s/p/a.png?width=900&sharp=", defaults=defaults) == "trim:10|resize:300:down"
    assert steps(signed("/a.png", "w=900&trim="), defaults=defaults) == "resize:900|sharpen:1"
    with pytest.raises(InvalidLink, match="trim"):
        parsed("/s/p/a.png?trim=color", defaults=defaults)


@pytest.mark.parametrize(
    "query", ["mark=", "M=", "mark64=", "mark-alpha=0", "malph=0", "markx=-9999", "mark-w=0.001", "ms=1"]
)
def test_only_a_signed_url_changes_a_default_watermark(query):
    def marks(url):
        return [(mark.placeholder_step, mark.own_size) for mark in parsed(url, defaults="mark=logo.png").options.marks]

    assert marks(f"/s/p/a.png?{query}") == marks("/s/p/a.png") != marks(signed("/a.png", query))


def test_fields_are_read_and_checked():
    read = read_source({"unsigned": "Trim, max_w", "defaults": {"auto": ["format", "compress"], "q": 70}})

    assert (read.unsigned, read.defaults) == (("trim", "max-w"), "auto=format%2Ccompress&q=70")
    for field, value in (
        ("unsigned", ["steps"]),
        ("unsigned", ["watermark"]),
        ("defaults", "q=900"),
        ("defaults", "blend=a"),
        ("defaults", "format"),
    ):
        assert refusal(sources={"shop": {field: value}}).startswith(f"SOURCES: shop: {field}: ")


def test_signature_of_imgix_may_stand_anywhere_and_covers_the_rest():
    signature = md5("/a.png?q=9&w=900")

    for query in (f"s={signature}&q=9&w=900", f"q=9&s={signature}&w=900", f"q=9&s={signature}&w=900&fbclid=1"):
        assert steps(f"/s/p/a.png?{query}", public=False) == "resize:900"
    for query in (f"w=900&s={signature}&q=9", f"q=9&w=900&s={signature}&h=1", f"q=9&s={signature}"):
        with pytest.raises(InvalidLink):
            parsed(f"/s/p/a.png?{query}")


def test_web_proxy_path_must_lie_under_a_source():
    for path in (
        proxied("http://localhost/p/a%20b.png"),
        proxied("http://localhost/p/a b.png"),
        "/http://localhost/p/a%20b.png",
    ):
        assert parsed(f"/s/p{path}").path == "a b.png"
    assert parsed(signed(proxied("http://localhost/p/get?id=7"), "w=9")).source_path.query == "id=7"
    for address in (
        "http://localhost/other/a.png",
        "http://localhost/p/../other/a.png",
        "http://localhost/p/%2e%2e/a.png",
    ):
        with pytest.raises(ImageNotFound):
            parsed(signed(proxied(address), "w=9"))


def test_web_proxy_path_obeys_the_source_that_has_the_file():
    path = proxied("http://localhost/q/a.png")

    assert parsed(signed(path, "w=900"), source("q", public=False, imgix_token="token")).is_signed
    assert parsed(signed(path, "w=900"), source("q", defaults="flip=v")).processing(PICTURE).canonical == "flip"
    for url in (signed(path, "w=900"), f"/s/p{path}"):
        with pytest.raises(InvalidLink):
            parsed(url, source("q", public=False, imgix_token="other"))
