"""An unsigned URL gets the picture with all its source's protections, or a refusal.

A signed one keeps what they hide.

Each URL is rendered from files that differ in one thing. A hidden part must change no pixel of the result. A watermark
or a text must change one that shows the picture. PROTECTED_URLS sets how many unsigned URLs are rendered; refused
ones don't count.
"""

import io
import math
import os
import random
import re
from dataclasses import replace
from functools import cache, reduce
from itertools import product
from types import SimpleNamespace
from uuid import UUID

import pytest
from PIL import Image, ImageChops, ImageOps

from common.config.settings import load
from common.domain.steps import Crop, Redact, Text
from common.domain.visibility.hiding import path_bindings
from common.errors import InvalidLink, InvalidParameter, InvalidProcessing, PictureRefused
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings import build_url_parser
from tests.support.by_path.unsigned_urls import IMGPROXY_PRESETS, KEYS, ORIGIN, PRESETS, VALUES, random_url, signed
from tests.support.imaging.rendering import render
from tests.support.settings import empty_folder  # noqa: F401 - a fixture

URLS = int(os.environ.get("PROTECTED_URLS", "900"))
SIZE = (120, 80)
SECRET = Crop(x=20, y=20, width=24, height=24)
LOGO = SimpleNamespace(id=UUID(int=1), width=16, height=8)
NOTICE = "MMM"
# Each `redact` covers SECRET in the URL without parameters. `default=` begins imgproxy's preset instead, and
# `first=` the steps of the upload's first rendition.
DEFAULTS = {
    "area": "steps=redact:24x24%2B20%2B20:000000",
    "area-after-resize": "w=60&flip=h&steps=redact:20x20%2B34%2B6:000000",
    "area-after-crop": "steps=crop:100x60%2B10%2B10|rotate:180|redact:24x24%2B66%2B26:000000",
    "faces": "face-pixel=100",
    "faces-in-steps": "steps=redact:faces:000000",
    "mark": "mark=logo.png",
    "mark-far-out": "mark=logo.png&mark-x=100&mark-y=70",
    "mark-scaled": "mark=logo.png&mark-scale=20&mark-align=top,left&mark-pad=10",
    "mark-in-steps": f"steps=watermark:{LOGO.id}",
    "mark-and-area": "mark=logo.png&steps=redact:24x24%2B20%2B20:pixelate",
    "px": "px=4",
    "px-after-resize": "w=60&px=16",
    "px-in-steps": "steps=pixelate:4",
    "px-and-area": "px=8&steps=redact:32x32%2B16%2B16:000000",
    "blur": "blur=50",
    "blur-in-steps": "steps=blur:10",
    "text": f"txt={NOTICE}&txt-size=20&txt-font=bold",
    "text-in-steps": f"steps=text:{NOTICE}:size=20:weight=bold:at=top-left",
    "preset-mark": "default=wm:1:soea:5:5",
    "preset-text": "default=wm:1:soea/wmt:TU1N",
    "preset-px": "default=pix:4",
    "preset-area": "default=ba:2:0.1:0.2:0.3:0.4",
    "preset-faces": "default=bd:5",
    "upload-area": "first=redact:24x24+20+20:000000|resize:60",
    "upload-area-after-resize": "first=resize:60|mirror|redact:20x20+34+6:000000",
    "upload-faces": "first=redact:faces:000000|resize:60",
    "upload-px": "first=pixelate:4",
    "upload-blur": "first=blur:10",
}
# These leave a trace of any strong pattern, also in the URL without parameters.
SMOOTHING = ("upload-blur", "blur", "blur-in-steps", "px-after-resize")
STAMPS = ("mark", "text")
INKS = {"clear": "00000000", "white": "ffffff", "black": "000000"}
REFUSALS = InvalidLink, InvalidParameter, InvalidProcessing, PictureRefused
TURNS_OFF = re.compile(r"[?&]((steps=|face-pixel=0)(&|$)|(px|blur)=)")


@cache
def original(orientation, *, other_secret=False, inverted=False, faint=False):
    """Returns a PNG with a border to trim.

    It is dark, so every part differs from its inverse, also when blurred.

    Both secrets have the same mean in each block that pixelation leaves. `faint` ones differ in a line that only a
    strong blur rounds away.
    """
    picture = Image.new("L", SIZE, 0)
    picture.paste(16, (4, 4, 116, 76))
    top, bottom = SECRET.y, SECRET.y + SECRET.height
    if faint:
        picture.paste(24 if other_secret else 16, (SECRET.x, top, SECRET.x + 1, bottom))
    else:
        for x in range(SECRET.x, SECRET.x + SECRET.width, 4):
            picture.paste(80, (x + 2 * other_secret, top, x + 2 * other_secret + 2, bottom))
    picture = ImageOps.invert(picture) if inverted else picture
    exif = Image.Exif()
    file = io.BytesIO()
    exif[0x0112] = orientation
    picture.rotate({1: 0, 6: 90}[orientation], expand=True).convert("RGB").save(file, "PNG", exif=exif)
    return file.getvalue()


def changed(one, other, by=0):
    """Returns a mask of the pixels that differ by more than so many levels."""
    if one.size != other.size:
        return Image.new("L", one.size, 255)
    return reduce(ImageChops.lighter, ImageChops.difference(one, other).split()).point(
        [0] * (by + 1) + [255] * (255 - by)
    )


def hides(protection):
    return "area" in protection or not stamps(protection)


def stamps(protection):
    return any(word in protection for word in STAMPS)


def in_ink(step, colour):
    """Gives the notice that colour. A blurred area becomes black, so that it leaves no trace where it lies right."""
    if isinstance(step, Redact) and step.style == "blur":
        return replace(step, style="000000")
    return replace(step, color=colour) if isinstance(step, Text) and step.text == NOTICE else step


class ProtectedSource:
    def __init__(self, folder, protection, defaults=None):
        self.folder = folder
        self.protection = protection
        defaults = defaults or DEFAULTS[protection]
        self.defaults = defaults
        presets = IMGPROXY_PRESETS
        if defaults.startswith("default="):
            presets = [*presets, defaults]
            defaults = ""
        self.bindings = ()
        if defaults.startswith("first="):
            self.bindings = path_bindings([defaults.removeprefix("first=")], {}, ())
            defaults = ""
        fields = {"public": True, "owner": "alice", "defaults": defaults, "unsigned": ["all"]}
        sources = {
            "shop": {"origin": ORIGIN, **fields},
            "cloud": {"cloudinary_url": f"cloudinary://1:{'s' * 20}@demo", **fields},
        }
        self.parser = build_url_parser(
            load(
                sources=sources,
                presets=PRESETS,
                imgproxy_presets=presets,
                imgproxy_watermark_url=f"{ORIGIN}logo.png",
                **KEYS,
            )
        )
        for name, colour in INKS.items():
            Image.new("RGBA", (LOGO.width, LOGO.height), f"#{colour}").save(folder / name, "PNG")

    def escape(self, url, orientation=1):
        """Returns how the URL escapes a protection, or None.

        Raises one of REFUSALS.
        """
        request = self.parser.parse(*url.partition("?")[::2])
        undone = orientation if request.options.as_stored else 1
        header = Original(Format.PNG, SIZE, orientation=undone, bindings=self.bindings)
        steps = request.processing(header, (LOGO,) * len(request.mark_paths))
        if any(max(size) > 1000 for _, size in steps.sizes(SIZE)) and request.is_signed:
            raise InvalidProcessing("too large for a quick test")
        # A lossy format would spread a difference to the pixels around it.
        steps = replace(steps, format=Format.PNG, quality=None, max_bytes=None)
        text = steps.canonical

        def result(logo="clear", **how):
            inked = replace(steps, steps=tuple(in_ink(step, INKS[logo]) for step in steps.steps))
            marks = [self.folder / logo] * len(steps.marks)
            file = original(orientation, faint=self.protection in SMOOTHING, **how)
            _, content = render(self.folder, file, inked.canonical, marks=marks)
            return Image.open(io.BytesIO(content)).convert("RGBA")

        plain = result()
        if hides(self.protection) and changed(plain, result(other_secret=True)).getbbox():
            return f"{url} shows the hidden part: {text}"
        # A result that shows nothing of the picture needs no watermark.
        if stamps(self.protection) and changed(plain, inverted := result(inverted=True), by=64).getbbox():
            picture = changed(plain, inverted, by=16)
            marked = (ImageChops.darker(picture, changed(plain, result(logo), by=8)) for logo in ("white", "black"))
            if not any(each.getbbox() for each in marked):
                return f"{url} has no watermark or text on the picture: {text}"
        return None


@pytest.fixture(autouse=True)
def face_detector(monkeypatch):
    """Finds SECRET, but only in the whole upright picture.

    A real detector may miss a face that is cut, turned or small.
    """
    monkeypatch.setattr("worker.imaging.steps.redaction.heads_in", lambda image: [SECRET] * (image.size == SIZE))


def cases():
    for protection, dialect in product(DEFAULTS, VALUES):
        yield protection, False, dialect
        # A signed URL of imgproxy has its presets as it would there.
        if not (stamps(protection) or (protection.startswith("preset") and dialect == "imgproxy")):
            yield protection, True, dialect


@pytest.mark.parametrize(("protection", "is_signed", "dialect"), [*cases()])
def test_random_urls_keep_the_protections(tmp_path, protection, is_signed, dialect):
    source = ProtectedSource(tmp_path, protection)
    rng = random.Random(f"{protection} {dialect}")
    wanted = math.ceil(URLS / len(DEFAULTS) / len(VALUES))
    outcomes = {}
    for _ in range(wanted * 10):
        url = random_url(rng, dialect)
        if is_signed and TURNS_OFF.search(url):
            continue
        try:
            url = signed(source.parser, url) if is_signed else url
            outcomes[url] = outcomes.get(url) or source.escape(url, rng.choice((1, 6)))
        except REFUSALS:
            continue
        if len(outcomes) == wanted:
            break

    escapes = sorted(filter(None, outcomes.values()), key=len)
    assert not escapes, "\n".join([f"{len(escapes)} URLs escape {source.defaults}", *escapes[:5]])
    assert len(outcomes) == wanted, "Nearly all URLs were refused."


@pytest.mark.parametrize(
    ("protection", "url"),
    [
        ("area", "/s/shop/a.png?steps="),
        ("area", f"/imgproxy/unsafe/plain/{ORIGIN}a.png"),
        ("area", f"/thumbor/unsafe/{ORIGIN}a.png"),
        ("mark-far-out", "/s/shop/a.png?w=100"),
        ("mark", "/s/shop/a.png?rect=0,40,120,5"),
        (
            "mark-scaled",
            f"/cloudinary/demo/image/fetch/r_max,c_fill,w_30,h_60/x_40,y_30,w_20,h_120,c_crop/{ORIGIN}a.png",
        ),
        ("mark", "/s/shop/a.png?preset=padded&rect=0,0,150,150"),
        ("mark", "/s/shop/a.png?preset=padded&fit=crop&crop=focalpoint&fp-z=1.2&w=100&h=80"),
        *product(
            ("mark", "mark-in-steps", "text"),
            [
                f"/imgproxy/unsafe/pd:10/col:0.7:000000/plain/{ORIGIN}a.png",
                "/cloudinary/demo/image/upload/c_pad,w_120,h_120/e_blur:2000/a.png",
                "/s/shop/a.png?preset=padded&blur=500",
            ],
        ),
        ("px", "/s/shop/a.png?px=0"),
        ("px", "/s/shop/a.png?rect=21,20,3,3"),
        ("px-after-resize", "/s/shop/a.png?w="),
        ("blur", "/s/shop/a.png?blur="),
        ("blur", "/s/shop/a.png?rect=20,20,1,1"),
        ("blur-in-steps", f"/thumbor/unsafe/{ORIGIN}a.png"),
        ("text", "/s/shop/a.png?txt="),
        ("text", "/s/shop/a.png?fit=fill&w=120&h=240"),
        ("text", "/s/shop/a.png?preset=padded&rect=0,0,150,150"),
        ("text-in-steps", f"/imgproxy/unsafe/plain/{ORIGIN}a.png"),
        ("preset-mark", "/s/shop/a.png"),
        ("preset-mark", f"/thumbor/unsafe/{ORIGIN}a.png"),
        ("preset-mark", "/cloudinary/demo/image/upload/a.png"),
        ("preset-px", f"/imgproxy/unsafe/pix:0/plain/{ORIGIN}a.png"),
    ],
)
def test_usual_urls_get_a_protected_picture(tmp_path, protection, url):
    assert ProtectedSource(tmp_path, protection).escape(url) is None


@pytest.mark.parametrize("defaults", ["mark=logo.png&mark-pad=8", "mark=logo.png&mark-x=10&mark-y=7"])
def test_watermark_stays_on_a_picture_that_a_trim_leaves_narrow(tmp_path, defaults):
    picture = Image.new("RGB", SIZE)
    picture.paste("#888", (50, 10, 56, 70))
    picture.save(file := io.BytesIO(), "PNG")
    request = ProtectedSource(tmp_path, "mark", defaults).parser.parse("/s/shop/a.png", "trim=auto")
    text = request.processing(Original(Format.PNG, SIZE), (LOGO,)).canonical

    clear, white = (render(tmp_path, file.getvalue(), text, marks=[tmp_path / logo])[1] for logo in ("clear", "white"))

    assert Image.open(io.BytesIO(clear)).size == (6, 60)
    assert changed(*(Image.open(io.BytesIO(each)).convert("RGB") for each in (clear, white))).getbbox()
