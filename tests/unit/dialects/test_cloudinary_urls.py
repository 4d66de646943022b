"""Cloudinary's URLs: their forms and signatures, the steps of their parameters, and what they may reach."""

import random
from dataclasses import replace
from functools import cache
from types import SimpleNamespace
from uuid import UUID

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from common.config.settings import Settings
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.domain.sources.cloudinary import Cloud
from common.domain.steps import Text
from common.errors import (
    ImageNotFound,
    InvalidLink,
    InvalidParameter,
    InvalidProcessing,
    SignatureNeeded,
    UnsupportedOptions,
)
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.cloudinary import delivery_path
from gateway.dialects.cloudinary.url import signature_segment
from gateway.dialects.file_at_url import file_at
from gateway.url_settings import build_url_parser
from tests.support.api.previews import ask
from tests.support.by_path.sources import NEW, OLD, made, shop, shown
from tests.support.imaging.rendering import LIMITS

PHOTO = Original(Format.JPEG, (1200, 800))
LOGO = SimpleNamespace(id=UUID(int=1), width=200, height=100)
CLOUD = Cloud(name="demo", api_key="key", api_secret="secret")
SHOP = {"owner": "alice", "public": True, "cloudinary_url": "cloudinary://key:secret@demo"}
ROOT = "/cloudinary/demo/"
MARKED = "mark=logo"


@cache
def parser(presets_only=False, **fields):
    sources = {
        "shop": SHOP | fields,
        "inner": {"owner": "alice", "key_prefix": "shop/inner/"},
        "site": {"owner": "alice", "origin": "https://example.com/media/", "public": True},
        "marked": {"owner": "alice", "origin": "https://example.com/marked/", "public": True, "defaults": MARKED},
        "own": {"owner": "alice", "origin": "https://example.com/media/own/"},
        "bobs": {"owner": "bob", "origin": "https://example.com/bobs/", "public": True},
    }
    presets = {"large": "resize:3000|blur:2|format:webp"}
    return build_url_parser(
        Settings(
            _env_file=None, sources=sources, presets=presets, presets_only=presets_only, cloudinary_host="res.test"
        )
    )


def read(path, **fields):
    return parser(**fields).parse(*f"{ROOT}{path}".partition("?")[::2])


def signed(rest, kind="upload"):
    return f"image/{kind}/{signature_segment(CLOUD, rest)}/{rest}"


def steps(path, original=PHOTO, **fields):
    request = read(path, **fields)
    text = request.processing(original, (LOGO,) * len(request.mark_paths)).canonical
    return text.replace(f"watermark:{LOGO.id}:at", "mark").removesuffix("effort:normal")


# Made by the SDKs for Python (1.47) and Node with the secret `secret`.
@pytest.mark.parametrize(
    ("path", "public_id", "version"),
    [
        ("image/upload/s--dOz0MdKK--/sample.jpg?_a=BAMASyfk0", "sample", ""),
        ("image/upload/s--3wHfCbJX--/c_fill,h_200,w_300/v17/sample.jpg", "sample", "17"),
        ("image/upload/s--3wHfCbJX--/c_fill%2Ch_200%2Cw_300/v18/sample.jpg", "sample", "18"),
        ("image/upload/s--0T3dCK-B--/c_scale,w_300/sample.jpg", "sample", ""),
        ("image/upload/s--RVsT3IpYGITMIc0RjCpde9T9Uujc2c1X--/sample.png", "sample", ""),
        (
            "image/upload/s--k14n_tGd--/v1/%C3%A9t%C3%A9%202026/n%C3%A9%20%281%29%21%7E%27%2B%2C%26%3F%23.jpg",
            "été 2026/né (1)!~'+,&?#",
            "1",
        ),
        (
            "image/upload/s--0KgCME0o--/v1/%C3%A9t%C3%A9%202026/n%C3%A9%20(1)!~'%2B%2C%26%3F%23.jpg",
            "été 2026/né (1)!~'+,&?#",
            "1",
        ),
        ("iu/s--1GTxIuXj--/c_scale,w_9/v1/a/b.jpg", "a/b", "1"),
        ("s--1GTxIuXj--/c_scale,w_9/v1/a/b.jpg", "a/b", "1"),
        ("images/s--6ayMNdN3--/v1/a/b/red-shoes.webp", "a/b", "1"),
        ("image/upload/s--VpjgxBJe--/v1/w_100/a", "w_100/a", "1"),
        ("image/upload/s--CK2p0T8C--/sample.jpg.jpg", "sample.jpg", ""),
        (
            "image/upload/s--qml1tuV2--/l_text:Open%20Sans_20_bold:H%C3%A9llo%252C%2050%25%20a%252Fb%3F/sample",
            "sample",
            "",
        ),
        ("image/fetch/s--LKiSDMsP--/c_scale,f_png,w_9/https://example.com/media/a%2520b.jpg%3Fv%3D2", "a b.jpg", "v=2"),
    ],
)
def test_signed_urls_of_the_sdks(path, public_id, version):
    request = read(path, public=False)

    assert (request.path, request.version) == (public_id, version)
    with pytest.raises(InvalidLink, match="signature is wrong"):
        read(path, cloudinary_url="cloudinary://key:other@demo")


@pytest.mark.parametrize(
    ("covered", "sent"),
    [
        # Ruby decodes until nothing changes.
        ("l_text:Arial_9:Hi, you,o_50/a b.jpg", "l_text:Arial_9:Hi%252C%20you,o_50/a%20b.jpg"),
        (
            "co_red,l_text:Arial_9:1,000 at 50% off,/a b.jpg",
            "co_red,l_text:Arial_9:1%252C000%20at%2050%25%20off%252C/a%20b.jpg",
        ),
        # Go encodes the public id after it has signed.
        ("l_text:Arial_9:Hi%252F%20you/a b.jpg", "l_text:Arial_9:Hi%252F%20you/a%20b.jpg"),
    ],
)
def test_signed_texts_of_ruby_and_go(covered, sent):
    request = read(f"image/upload/{signature_segment(CLOUD, covered)}/{sent}", public=False)

    assert (request.is_signed, request.path) == (True, "a b")


@pytest.mark.parametrize(
    ("covered", "sent"),
    [
        ("l_text:Arial_9:Hi,o_50/a.jpg", "l_text:Arial_9:Hi%252Co_50/a.jpg"),
        ("l_text:Arial_9:Hi,o_50/a.jpg", "l_text:Arial_9:Hi%252C%256F_50/a.jpg"),
        ("l_text:Arial_9:Hi/own/a.jpg", "l_text:Arial_9:Hi%252Fown/a.jpg"),
        ("l_a,b/a.jpg", "l_a%252Cb/a.jpg"),
        ("l_text:a,b.jpg", "l_text:a%252Cb.jpg"),
        ("e_blur/a.jpg", "a.jpg"),
        ("a.jpg", "b.jpg"),
        ("a.jpg", "a.png"),
        ("a%20b.jpg", "a%2520b.jpg"),
        ("l_text:Arial_9:Hi/e_blur/a.jpg", "l_text:Arial_9:Hi%252Fe_blur/a.jpg"),
    ],
)
def test_signature_of_another_url_is_refused(covered, sent):
    with pytest.raises(InvalidLink, match="signature is wrong"):
        read(f"image/upload/{signature_segment(CLOUD, covered)}/{sent}")


@pytest.mark.parametrize(
    ("path", "public_id"),
    [
        ("my_folder/a.b", "my_folder/a.b"),
        ("image/upload/w_9/folder/a.JPG", "folder/a"),
        ("image/upload/w_9", "w_9"),
        ("image/upload/w_9%2Cc_fit%2Fv12/a", "a"),
        ("image/upload/v1/v2/a", "v2/a"),
    ],
)
def test_public_id(path, public_id):
    assert read(path).source_path.key == f"shop/{public_id}"
    assert file_at(parser(), f"https://res.test/demo/{path}", "http://localhost").path == public_id
    assert file_at(parser(), f"https://cdn.test{ROOT}{path}", "http://localhost").path == public_id


def test_delivery_path_leads_back_to_any_public_id():
    rng = random.Random(1)
    pieces = [
        "w_100",
        "v12",
        "a.jpg",
        ".pdf",
        "s--AAAAAAAA--",
        " ",
        "é",
        "%2F",
        "%",
        "?",
        "#",
        "+",
        ",",
        ":",
        "a/b",
        "https:",
    ]
    for _ in range(300):
        public_id = "/".join("".join(rng.choices(pieces, k=rng.randint(1, 2))) for _ in range(rng.randint(1, 3)))
        is_signed = rng.random() < 0.5
        chain = rng.choice(["", "w_9/q_auto", *["l_text:Open Sans_9:é?%252F"] * is_signed])
        path = delivery_path(CLOUD, public_id, 7, rng.choice(["", "jpg"]), chain, is_signed=is_signed)
        request = read(path.removeprefix("demo/"))

        assert (request.path, request.version, request.is_signed) == (public_id, "7", is_signed)


@pytest.mark.parametrize("transformation", ["w_9/v5", "folder", "s--AAAAAAAA--", "w_9%2Fv5"])
def test_delivery_path_takes_only_transformations(transformation):
    with pytest.raises(InvalidParameter, match="isn't one"):
        delivery_path(CLOUD, "a", 1, "jpg", transformation, is_signed=True)


@pytest.mark.parametrize(
    ("transformation", "expected"),
    [
        ("w_300,h_300", "resize:300x300:stretch"),
        ("w_0.5", "resize:600"),
        ("c_fit,w_300,h_300", "resize:300"),
        ("c_limit,w_3000", ""),
        ("c_mfit,w_300,h_300", ""),
        ("c_mfit,w_1800,h_1800", "resize:1800"),
        ("c_fill,w_300,ar_1:1,g_east", "resize:300x300:fill:right"),
        ("c_fill,ar_1,g_auto:subject", "resize:800x800:fill:auto"),
        ("c_fill,w_300,h_300,g_xy_center,x_480,y_9", "resize:300x300:fill:0.4x0.5"),
        ("c_lfill,w_2000,h_2000", "resize:800x800:fill"),
        ("c_thumb,g_face,w_99,h_99,z_0.5", "resize:99x99:fill:face:4"),
        ("c_fill,g_face,w_99,h_99", "resize:99x99:fill:face:10"),
        ("c_fill,g_faces,w_99,h_99", "resize:99x99:fill:faces"),
        ("c_thumb,g_adv_faces:auto,w_99,h_99", "resize:99x99:fill:faces"),
        ("c_crop,g_faces,w_99,h_99", "resize:99x99:fill:faces"),
        ("c_pad,w_300,h_300,g_north,b_rgb:f80", "resize:300|pad:300x300:top|background:ff8800"),
        ("c_lpad,w_1500,h_1500", "pad:1500x1500"),
        ("c_pad,ar_1", "pad:1200x1200"),
        ("c_crop,w_300", "crop:300x200+450+300"),
        ("c_crop,w_300,h_100,x_1000,y_20", "crop:200x100+1000+20"),
        ("c_crop,w_0.5,h_0.5,x_0.1,y_0.0", "crop:600x400+120+0"),
        ("c_crop,w_300,h_100,g_south_east,x_10,y_20", "crop:300x100+890+680"),
        ("c_crop,w_600,h_600/w_100/dpr_2.0/r_10", "crop:600x600+300+100|resize:200|corners:20"),
        ("w_auto:100:400,dpr_auto", "resize:400"),
        ("a_-90/c_crop,w_1.0,h_0.5,g_north", "rotate:270|crop:800x600+0+0"),
        ("a_hflip.180,r_1:2:3", "flip|corners:1:2:3:2"),
        ("e_blur:200/e_sharpen/e_grayscale/e_pixelate:8", "blur:5|sharpen:1|grayscale|pixelate:8"),
        ("e_brightness:-20/e_contrast:level_30/e_saturation", "brightness:-20|contrast:30|saturation:80"),
        ("e_trim:20:white/c_pad,w_90,h_90", "trim:51:ffffff|resize:90x90|pad:90x90"),
        ("q_auto:eco,f_webp,fl_lossy.progressive,e_improve", "format:webp|quality:67"),
        ("t_large/w_100", "resize:3000|blur:2|resize:100|format:webp"),
        ("l_logos:white,w_50,o_40,g_south_east,x_5,y_0.1/w_600", "mark:end+5:end+10p:50:0:0.4|resize:600"),
        ("l_logo/w_0.5/fl_layer_apply,g_north/w_600", "mark:middle+0:start+0:100:0:1|resize:600"),
        ("w_300,dpr_2/l_logo,fl_relative,w_0.2,x_10", "resize:600|mark:middle+20:middle+0:20p:0:1"),
    ],
)
def test_steps(transformation, expected):
    assert steps(signed(f"{transformation}/a")) == expected


def test_text():
    path = signed(
        "l_text:Open%20Sans_40_bold_center:A%252C%20b%252Fc,co_red,w_500,c_fit/o_50/fl_layer_apply,g_south,y_30/a"
    )
    expected = [
        '"A, b/c"',
        "size=40",
        "color=ff000080",
        "at=bottom",
        "pad=30",
        "width=500",
        "align=center",
        "weight=bold",
    ]

    assert parse(steps(path)) == parse(f'text:{":".join(expected)}:font="Open Sans"')


def test_output():
    svg = Original(Format.SVG, (200, 100))
    pdf = Original(Format.PDF, (600, 800))

    assert [steps(f"a.{ending}") for ending in ("png", "heic")] == ["format:png", ""]
    assert [steps(name, svg) for name in ("a.svg", "w_50/a", "a.jpg")] == ["format:svg", "format:svg", "format:jpeg"]
    assert steps("pg_3/a.jpg", pdf) == "page:3|format:jpeg"
    assert read("f_auto/a.jpg").options.auto_formats == {Format.AVIF, Format.WEBP}
    assert (read("fl_attachment:cat/a").options.filename, read("fl_attachment/a").options.is_attachment) == (
        "cat",
        True,
    )
    assert [read(path).options.as_stored for path in ("a_ignore/a", signed("a_ignore/a"))] == [True, True]


@pytest.mark.parametrize(
    ("path", "error", "words"),
    [
        ("image/private/a.jpg", InvalidParameter, "image/private: isn't supported"),
        ("video/upload/a.mp4", InvalidParameter, "video/upload: isn't supported"),
        ("a.pdf", InvalidParameter, "Originals are never sent"),
        ("folder/v1/a", InvalidParameter, "folder isn't one"),
        ("w_iw_div_2/a", InvalidParameter, "an expression in w: is not supported"),
        ("a_45/a", InvalidParameter, "right angle"),
        ("t_other/a", InvalidParameter, "add it to PRESETS"),
        (
            "bo_1px_solid_red,w_9/e_shadow/o_50/u_b/if_w_gt_9/$x_1/a",
            UnsupportedOptions,
            r"bo, e_shadow, o, u, if, \$x:",
        ),
        ("l_fetch:aHR0cA/a", UnsupportedOptions, "l_fetch"),
        ("c_crop,g_face/a", UnsupportedOptions, "without a size"),
        ("e_trim/c_crop,w_9,h_9/a", UnsupportedOptions, "e_trim before"),
        ("q_9/" * 31 + "a", InvalidParameter, "at most 30"),
        ("q_9," * 3000 + "/a", InvalidParameter, "8192 characters"),
        ("image/upload/../a", ImageNotFound, "no picture"),
        ("l_logo/a", SignatureNeeded, "watermark"),
        ("l_text:Arial_9:Hi/a", SignatureNeeded, "text"),
        ("w_9/w_8/w_7/w_6/a", SignatureNeeded, "more than 3 resizes"),
    ],
    ids=lambda value: value[:30] if isinstance(value, str) else "",
)
def test_refusals(path, error, words):
    with pytest.raises(error, match=words):
        read(path)


def test_unknown_cloud_and_private_source():
    with pytest.raises(ImageNotFound, match="cloud name"):
        parser().parse("/cloudinary/other/image/upload/a", "")
    with pytest.raises(InvalidLink, match="isn't public"):
        read("image/fetch/https://example.com/media/a.jpg", public=False)


def test_unsigned_urls_are_bounded_unless_they_only_name_a_preset():
    assert steps("c_fill,w_3000,h_3000/a") == "resize:1000x1000:fill"
    assert steps("w_400/a", widths=(320, 640)) == "resize:640"
    assert isinstance(parse(steps("l_text:Arial_9:Hi/a", unsigned=("text",))).steps[0], Text)
    assert steps("t_large/q_50/a.jpg", presets_only=True) == "resize:3000|blur:2|format:webp|quality:50"
    for path in ("t_large/w_9/a", "t_large.large/a", "t_large,b_red/a"):
        with pytest.raises(SignatureNeeded, match="blur"):
            read(path)
    with pytest.raises(InvalidLink, match="only presets"):
        read("a", presets_only=True)


@pytest.mark.parametrize(
    ("path", "original", "output"),
    [
        ("a.avif", Original(Format.AVIF, (6000, 5000)), Format.WEBP),
        ("a", Original(Format.JXL, (6000, 5000)), Format.WEBP),
        ("a.avif", Original(Format.AVIF, (2500, 2000), 2), Format.WEBP),
        ("a.avif", Original(Format.AVIF, (20_000, 2000)), Format.PNG),
        ("a.ico", Original(Format.ICO, (512, 512)), Format.PNG),
        ("a.avif", Original(Format.AVIF, (5000, 5000)), Format.AVIF),
        ("w_600/a.avif", Original(Format.AVIF, (6000, 5000)), Format.AVIF),
    ],
)
def test_picture_that_is_too_large_for_its_own_format_gets_another(path, original, output):
    processing = read(path).processing(original)

    assert processing.output_format(original.kind) is output
    assert check_size(processing, original.kind, original.size, original.frames, replace(LIMITS, pixels=50_000_000))


def test_default_watermark_cannot_be_dodged():
    mark = "mark:end+5:end+5:100p:100p:1:down"

    assert steps("c_pad,w_600,h_600/a", defaults=MARKED) == f"resize:600|{mark}|pad:600x600"
    assert steps(signed("w_600/https://example.com/marked/a.jpg", "fetch")) == f"resize:600|{mark}"
    for crop, bottom in ("c_crop,w_600,h_580", 90), ("c_fill,w_600,h_300,g_north", 5):
        assert (
            steps(f"c_pad,w_600,h_600/{crop}/a", defaults=MARKED).split("|")[-1].startswith(f"mark:end+5:end+{bottom}:")
        )


@pytest.mark.parametrize("public", [True, False])
def test_secret_opens_no_source_within_its_own(public):
    for rest in ("inner/a", "d_inner:a.png/a"):
        with pytest.raises(ImageNotFound):
            read(signed(rest), public=public)
    for layer in ("l_inner:a", "l_..:site:a"):
        with pytest.raises(InvalidParameter, match="in this source"):
            read(signed(f"{layer}/a"), public=public)


def test_fetch_reaches_only_public_sources_of_the_owner_and_keeps_their_bounds():
    request = read("image/fetch/d_a.png/v3/https:/example.com/media/a.jpg?v=4")

    assert (request.source.name, request.path, request.version, request.fallback) == ("site", "a.jpg", "3&4", None)
    assert steps(signed("w_3000/https://example.com/media/a.jpg", "fetch")) == ""
    with pytest.raises(SignatureNeeded):
        read(signed("e_blur/https://example.com/media/a.jpg", "fetch"))
    for folder in ("media/own", "bobs", "other"):
        with pytest.raises(ImageNotFound):
            read(signed(f"https://example.com/{folder}/a.jpg", "fetch"))


async def test_default_image_is_shown_with_200_and_then_the_sources_fallback():
    async with shop(origin=None, fallback="gone", **SHOP) as world:
        world.ports.budgets["shop"] = WindowRateLimiter(600, 60)
        await world.uploaded(content=NEW, key="shop/people/nobody", processing="none")
        await world.uploaded(content=OLD, key="shop/gone", processing="none")
        missing = await world.http.get(f"{ROOT}w_32,d_other.png/a")

        assert await shown(world, f"{ROOT}w_32,d_people:nobody.png/a") == made(NEW, "resize:32")
        assert await shown(world, f"{ROOT}w_32,d_people:nobody.png/gone") == made(OLD, "resize:32")
        assert (missing.status_code, missing.text) == (404, made(OLD, "resize:32"))


async def test_playground_reads_the_url():
    async with shop(origin=None, **SHOP) as world:
        image_id = await world.uploaded(content=NEW, key="shop/a", processing="none")
        found = (await ask(world, url=f"https://cdn.test{ROOT}image/upload/w_32/v1/a.png")).json()

        assert (found["image_id"], found["processing"]) == (str(image_id), "resize:32|format:png")


@pytest.mark.slow
def test_any_url_is_refused_or_gives_steps_that_workers_can_parse():
    rng = random.Random(2)
    sizes = ["1", "7", "300", "5000", "16384", "0.001", "0.5", "1.0", "9.9"]
    values = {
        "w": sizes,
        "h": sizes,
        "x": [*sizes, "0", "-40"],
        "y": [*sizes, "-0.5"],
        "c": ["scale", "fit", "limit", "mfit", "fill", "lfill", "pad", "lpad", "mpad", "crop", "thumb", "auto"],
        "g": ["north", "south_east", "auto", "face", "faces", "xy_center"],
        "ar": ["1", "16:9", "0.0001", "10000"],
        "dpr": ["0", "0.01", "2", "10"],
        "a": ["90", "vflip.-90"],
        "e": ["trim", "blur:1", "sharpen:2000", "pixelate:1", "contrast", "brightness:-100"],
        "r": ["max", "0:9"],
        "z": ["0", "0.1", "100"],
        "l": ["logo", "text:Arial_0:a", "text:Arial_9999:a%0Ab"],
        "fl": ["layer_apply", "relative", "tiled"],
        "t": ["large"],
        "o": ["0", "100"],
    }
    odd = ["", "%FF", "%00", "1e-99", "-1", ":", "nan", "1:0", "9" * 40]
    served = 0
    for _ in range(1500):
        chain = [
            ",".join(
                f"{name}_{rng.choice(odd if rng.random() < 0.03 else values[name])}"
                for name in rng.sample([*values], count)
            )
            for count in rng.choices(range(1, 5), k=rng.randint(1, 4))
        ]
        rest = "/".join([*chain, "a"])
        is_signed = rng.random() < 0.5
        original = Original(rng.choice([Format.JPEG, Format.SVG]), rng.choice([(1200, 800), (1, 1), (3, 2000)]))
        try:
            request = read(signed(rest) if is_signed else rest, unsigned=("text", "trim", "rotate", "flip", "corners"))
            processing = request.processing(original, (LOGO,) * len(request.mark_paths))
        except InvalidParameter, InvalidProcessing, SignatureNeeded, ImageNotFound:
            continue
        served += 1
        longest = max((max(size) for _, size in processing.sizes(original.size)), default=0)
        if not (is_signed or request.options.rights.is_preset):
            for _, size in processing.sizes(original.size):
                is_cheap = request.options.enlarges and size[0] * size[1] <= 1_000_000
                assert is_cheap or max(size) <= max(2 * max(original.size), 2048), rest
        # A larger picture is refused before a worker gets it.
        assert longest > 16384 or parse(processing.canonical).canonical == processing.canonical, rest
    assert served > 400


@pytest.mark.parametrize(
    ("effect", "expected"),
    [
        ("e_sepia", "recolor:sepia:80"),
        ("e_negate", "recolor:invert"),
        ("e_hue", "recolor:hue:144"),
        ("e_hue:-50", "recolor:hue:270"),
        ("e_gamma:level_50", "recolor:gamma:1.5"),
        ("e_gamma", ""),
    ],
)
def test_colour_effect_is_the_same_without_a_signature(effect, expected):
    assert steps(signed(f"{effect}/a.jpg")) == steps(f"image/upload/{effect}/a.jpg") == expected
