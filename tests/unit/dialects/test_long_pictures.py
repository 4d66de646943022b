"""A picture that is served whole can be served at any smaller size, also with a side over 16,384 pixels."""

import io
from dataclasses import replace

import pytest
from PIL import Image

from common.config.settings import load
from common.domain.processings.cost import result_bytes
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing
from common.formats import Format, Limits
from gateway.dialects import Original
from gateway.dialects.url_parser import CLOUDINARY
from gateway.url_settings import build_url_parser
from worker.imaging.rendering import render
from worker.pool.files import Files

PAGE = Original(Format.PNG, (400, 20_000))
SOURCES = {
    "p": {"origin": "http://localhost/", "public": True, "unsigned": ["all"]},
    "cloud": {"owner": "user", "public": True, "cloudinary_url": f"cloudinary://123:{'a' * 32}@demo"},
}
ADDRESS = "http://localhost/a.png"


@pytest.mark.parametrize("is_signed", [False, True])
@pytest.mark.parametrize(
    ("url", "size"),
    [
        *(
            (f"/s/p/a.png?{query}", (360, 18_000))
            for query in ("w=360", "h=18000", "w=180&dpr=2", "h=0.9", "w=360&trim=auto")
        ),
        ("/s/p/a.png?w=399", (399, 19_950)),
        ("/s/p/a.png?w=800&fit=max&flip=h", (400, 20_000)),
        ("/s/p/a.png?w=200&h=18000&fit=crop", (200, 18_000)),
        ("/s/p/a.png?w=200&h=18000&fit=scale", (200, 18_000)),
        ("/s/p/a.png?rect=0,100,400,17000", (400, 17_000)),
        ("/s/p/a.png?h=360&rot=90&rot-type=pivot", (18_000, 360)),
        *(
            (f"/imgproxy/_/{each}/plain/{ADDRESS}", (360, 18_000))
            for each in ("w:360", "h:18000", "w:180/dpr:2", "t:9/h:18000")
        ),
        (f"/imgproxy/_/c:400:17000/plain/{ADDRESS}", (400, 17_000)),
        *(
            (f"/thumbor/unsafe/{each}/{ADDRESS}", (360, 18_000))
            for each in ("360x0", "0x18000", "360x18000", "fit-in/360x0")
        ),
        (f"/thumbor/unsafe/0x0:400x17000/{ADDRESS}", (400, 17_000)),
        *(
            (f"{CLOUDINARY}demo/image/upload/{each}/a.png", (360, 18_000))
            for each in ("w_360", "h_18000", "w_180,dpr_2.0")
        ),
        (f"{CLOUDINARY}demo/image/upload/c_crop,w_400,h_3000,x_0,y_17000/a.png", (400, 3000)),
    ],
)
def test_every_dialect_gives_steps_that_a_worker_takes(url, size, is_signed):
    path, _, query = url.partition("?")
    request = replace(build_url_parser(load(sources=SOURCES)).parse(path, query), is_signed=is_signed)

    assert check_size(parse(request.processing(PAGE).canonical), PAGE.kind, PAGE.size, 1, Limits()) == size


@pytest.mark.parametrize(
    ("steps", "size"),
    [
        ("resize:800|grayscale", (800, 20_000)),
        ("resize:1600:down", (1200, 30_000)),
        ("resize:800|pad:900x21000", (900, 21_000)),
    ],
)
def test_an_upload_gets_its_sizes(steps, size):
    assert check_size(parse(steps), Format.PNG, (1200, 30_000), 1, Limits()) == size


@pytest.mark.parametrize(
    "steps",
    [
        *("resize:401", "resize:800x17000:fill", "resize:20000x400:stretch", "crop:100x5000+0+0|resize:360"),
        *("margin:1", "pad:400x20001", "resize:360|format:webp"),
    ],
)
def test_nothing_is_enlarged_beyond_the_limit_and_formats_keep_theirs(steps):
    with pytest.raises(InvalidProcessing, match="a side may have"):
        check_size(parse(steps), PAGE.kind, PAGE.size, 1, Limits())


def test_avif_is_refused_at_a_length_that_browsers_do_not_decode():
    with pytest.raises(InvalidProcessing, match="format:avif: a side may have 32768") as refused:
        check_size(parse("resize:360|format:avif"), Format.PNG, (400, 40_000), 1, Limits())

    assert (refused.value.code, refused.value.step) == ("too-large-for-format", "format")


def test_the_estimate_after_a_trim_counts_the_whole_length():
    trimmed, plain = (
        result_bytes(parse(steps), PAGE.kind, PAGE.size, 1) for steps in ("trim|resize:360", "resize:360")
    )
    assert trimmed >= plain


def test_the_worker_takes_what_the_gateway_does():
    picture = Image.new("L", (42, 20_002))
    source = io.BytesIO()
    target = io.BytesIO()
    picture.paste(255, (1, 1, 41, 20_001))
    picture.save(source, "PNG")

    render(Files(io.BytesIO(source.getvalue()), target), "trim|resize:36|margin:2", Limits())

    assert Image.open(target).size == (40, 18_004)
