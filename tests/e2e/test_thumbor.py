"""The thumbor dialect, compared with a real thumbor.

THUMBOR_SAMPLES sets the number of random URLs.
"""

import base64
import hmac
import io
import json
import os
import random
import re
import shutil
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest
from PIL import Image, ImageChops, ImageOps, ImageStat

from bench.installed import THUMBOR, install
from common.errors import UnsupportedOptions
from common.formats import Format
from common.runtime.connections import DIRECT
from gateway.dialects import Facts, Original, thumbor
from tests.support.by_path.thumbor import PICTURES, ours, random_options
from tests.support.files.pictures import photo
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Process, free_port
from tests.support.servers.programs import missing

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("thumbor")]

KEY = "a key"
SAMPLES = int(os.environ.get("THUMBOR_SAMPLES", "250"))
NAMES = ("wide.png", "tall.png", "large.jpg", "framed.png")
SIGN = """
import json, sys
from libthumbor.url_signers.base64_hmac_sha1 import UrlSigner
print(json.dumps([UrlSigner(sys.argv[1]).signature(path).decode() for path in json.load(sys.stdin)]))
"""


class QuietFiles(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def pictures(tmp_path_factory):
    folder = tmp_path_factory.mktemp("origin")
    shutil.copytree(PICTURES, folder, dirs_exist_ok=True)
    shutil.copy(folder / "wide.png", folder / "Köln am Rhein.png")
    with Image.open(folder / "wide.png") as wide:
        ImageOps.expand(wide.convert("RGB"), (30, 90, 10, 70), "white").save(folder / "framed.png")
    with Image.open(Path(__file__).parents[2] / "samples/sample.jpg") as sample:
        ImageOps.contain(sample, (400, 400)).save(folder / "photo.png")
    ImageOps.expand(photo(200, 100).convert("RGBA"), 50, (0, 0, 0, 0)).save(folder / "logo.png")
    ImageOps.expand(Image.new("RGBA", (32, 16), "blue"), 4, (0, 0, 255, 0)).save(folder / "mark.png")
    return folder


@pytest.fixture(scope="module")
def origin(pictures):
    """The host and port of a web server with the pictures."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietFiles, directory=pictures)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def real(tmp_path_factory, origin):
    """A client of a thumbor that may fetch from the origin alone."""
    if not THUMBOR.is_installed and (reason := install(THUMBOR)):
        missing(f"thumbor can't be installed: {reason}")
    folder = tmp_path_factory.mktemp("thumbor")
    port = free_port()
    (folder / "thumbor.conf").write_text(
        f"import re\nSECURITY_KEY = {KEY!r}\nALLOW_UNSAFE_URL = False\nSTORAGE = 'thumbor.storages.no_storage'\n"
        f"ALLOWED_SOURCES = [re.compile(re.escape('http://{origin}/'))]\n"
    )
    arguments = ["--ip", "127.0.0.1", "--port", str(port), "--conf", str(folder / "thumbor.conf")]
    process = Process(arguments, {}, folder / "thumbor.log", THUMBOR.command)

    def is_up():
        assert process.is_running(), process.log.read_text()
        try:
            return http.get("/healthcheck").is_success
        except httpx.TransportError:
            return False

    try:
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", mounts=DIRECT, timeout=60) as http:
            wait_until(is_up, "thumbor", 60)
            yield http
    finally:
        process.kill()


def signatures(paths):
    """By libthumbor, which comes with thumbor."""
    python = Path(THUMBOR.command[0]).with_name("python")
    return json.loads(subprocess.check_output([python, "-c", SIGN, KEY], input=json.dumps(paths), text=True))


def signature_of(path):
    """Signs without starting a program."""
    return base64.urlsafe_b64encode(hmac.digest(KEY.encode(), path.encode(), "sha1")).decode()


def difference(one, other, path):
    """Says how two files differ.

    It is empty if they have one format, each side within a pixel, and about the same colours.
    """
    # thumbor's `saturation` goes towards a lighter gray, as docs/reference/thumbor.md says.
    levels = 20 if "saturation" in path else 8
    with Image.open(io.BytesIO(one)) as first, Image.open(io.BytesIO(other)) as second:
        if first.format != second.format or max(abs(a - b) for a, b in zip(first.size, second.size, strict=True)) > 1:
            return f"{first.format} {first.size}, not {second.format} {second.size}"
        # The mean of each sixteenth, so that an edge may lie a pixel further.
        small = [picture.convert("RGB").resize((4, 4), Image.Resampling.BOX) for picture in (first, second)]
        most = max(high for _, high in ImageChops.difference(*small).getextrema())
        allowed = levels + 2 * 255 // min(first.size)
        return f"colours differ by {most}" if most > allowed else ""


def random_paths(seed, count, origin):
    """Each with its file's name."""
    chance = random.Random(seed)
    for name in chance.choices(NAMES, k=count):
        address = chance.choice([f"{origin}/{name}", f"http://{origin}/{name}", f"http%3A%2F%2F{origin}%2F{name}"])
        yield f"{random_options(chance, trims=name == 'framed.png')}/{address}", name


@pytest.mark.timeout(600 + SAMPLES)
def test_random_urls_give_thumbors_pictures(real, origin, pictures, tmp_path):
    paths, names = zip(*random_paths(1, SAMPLES, origin), strict=True)
    compared = 0
    wrong = {}
    for path, name, signature in zip(paths, names, signatures(paths), strict=True):
        assert thumbor.is_valid_signature(thumbor.Config(KEY.encode()), signature, path)
        try:
            made = ours(tmp_path, path, (pictures / name).read_bytes())
        except UnsupportedOptions as error:
            # most URLs raise nothing
            assert all(option.startswith("trim with") for option in error.names)  # noqa: PT017
            continue
        response = real.get(f"/{signature}/{path}")
        # Several of thumbor's filters fail if a side is `orig`.
        if response.status_code == 500 and "orig" in path:
            continue
        assert response.status_code == 200, path
        compared += 1
        if found := difference(made, response.content, path):
            wrong[path] = found

    assert not wrong, "\n".join([f"{len(wrong)} of {compared}", *(f"{path}: {found}" for path, found in wrong.items())])
    assert compared > 0.8 * SAMPLES


def test_meta_has_thumbors_operations(real, origin, pictures):
    """thumbor's `source` has the size after the operations, and its `target` leaves out most filters."""
    chosen = [
        (f"meta/{path}", name) for path, name in random_paths(3, SAMPLES, origin) if not re.search("trim|filters", path)
    ]
    for (path, name), signature in zip(chosen, signatures([path for path, _ in chosen]), strict=True):
        response = real.get(f"/{signature}/{path}")
        if response.status_code == 500 and "orig" in path:  # thumbor fails on `0xorig`
            continue
        assert response.status_code == 200, path
        options, expected = thumbor.parse(path, thumbor.Config()), response.json()["thumbor"]
        with Image.open(pictures / name) as picture:
            original = Original(Format[picture.format], picture.size)
        sizes = [original.size, *(size for _, size in options.processing(original).sizes(original.size))]
        unknown = {"size_bytes": 0, "pages": None, "focus": None, "placeholder": None}
        facts = Facts(kind=original.kind, size=original.size, frames=1, result_size=sizes.pop, **unknown)
        made = options.description.write(facts)["thumbor"]

        assert made["target"] == pytest.approx(expected["target"], abs=1), path
        assert made["source"].keys() == expected["source"].keys()
        assert made["operations"] == [pytest.approx(each, abs=1) for each in expected["operations"]], path
    assert len(chosen) > SAMPLES // 10


def test_service_takes_thumbors_place(real, origin, tmp_path):
    stack = ForkedStack(
        tmp_path,
        {"SOURCES": f"site=http://{origin}/", "THUMBOR_SECURITY_KEY": KEY, "THUMBOR_HOST": "thumbor.test"},
        None,
    )
    paths = [path for path, _ in random_paths(2, SAMPLES // 8, origin) if "orig" not in path and "trim" not in path]
    paths += [f"trim/90x90/{origin}/framed.png", f"90x0/{origin}/K%C3%B6ln%20am%20Rhein.png"]
    paths += [f"200x150/filters:watermark(http://{origin}/mark.png,-0,10,20,60)/{origin}/wide.png"]
    paths += [f"90x0/http%3A%2F%2F{origin}%2FK%25C3%25B6ln%2520am%2520Rhein.png"]
    urls = [f"/{signature}/{path}" for signature, path in zip(signatures(paths), paths, strict=True)]
    try:
        stack.start()
        for url in [*urls, urls[0].replace("=/", "%3D/")]:
            response = stack.http.get(url, headers={"Host": "thumbor.test"})
            assert response.status_code == 200, (url, response.text)
            assert not difference(response.content, real.get(url).content, url), url
        assert stack.http.get(f"/thumbor{urls[-1]}").status_code == 200
        meta = f"meta/{origin}/wide.png"
        meta = f"/{signature_of(meta)}/{meta}"
        theirs = real.get(meta).json()
        del theirs["thumbor"]["focal_points"]
        assert stack.http.get(f"/thumbor{meta}").json() == theirs
        assert stack.http.get(f"/thumbor{urls[-1].replace('90x0', '91x0')}").status_code == 403
    finally:
        stack.close()


@pytest.mark.parametrize(
    ("filters", "name"),
    [
        ("blur(4)", "photo.png"),
        ("blur(12,3)", "photo.png"),
        ("sharpen(2,0,false)", "photo.png"),
        ("contrast(40)", "photo.png"),
        ("saturation(1.5)", "photo.png"),
        ("round_corner(90,255,0,0)", "photo.png"),
        ("round_corner(90,0,0,0,true)", "photo.png"),
        ("background_color(navy)", "logo.png"),
        ("fill(f80,true)", "logo.png"),
    ],
)
def test_filter_has_about_thumbors_strength(real, origin, pictures, tmp_path, filters, name):
    path = f"filters:{filters}/{origin}/{name}"
    content = (pictures / name).read_bytes()
    files = real.get(f"/{signature_of(path)}/{path}").content, ours(tmp_path, path, content), content
    theirs, made, before = (Image.open(io.BytesIO(file)).convert("RGBA").convert("RGBa") for file in files)

    def distance(picture):
        return sum(ImageStat.Stat(ImageChops.difference(picture, theirs)).mean)

    assert distance(made) < distance(before) / 2


@pytest.mark.parametrize(
    ("arguments", "later"),
    [
        ("0,-0,1", ""),
        ("-10,20p,50", ":rotate(90)"),
        ("center,center,0,50", ":grayscale()"),
        ("-5p,-7,20,none,30", ""),
        ("10,10,0,50,20", ""),
        ("280,190,0", ""),
        ("repeat,-10,30", ""),
        ("repeat,repeat,30", ""),
        ("repeat,repeat,0,4", ""),
        ("repeat,5,0,60", ""),
    ],
)
def test_watermark_is_where_thumbor_puts_it(real, origin, pictures, tmp_path, arguments, later):
    path = f"filters:watermark({origin}/mark.png,{arguments}){later}/{origin}/wide.png"
    content = (pictures / "wide.png").read_bytes()
    files = (
        real.get(f"/{signature_of(path)}/{path}").content,
        ours(tmp_path, path, content, pictures / "mark.png"),
        ours(tmp_path, f"filters:strip_icc(){later}/a", content),
    )
    theirs, made, unmarked = (Image.open(io.BytesIO(file)).convert("RGB") for file in files)

    def distance(picture):
        return sum(ImageStat.Stat(ImageChops.difference(picture, theirs)).mean)

    assert distance(made) < distance(unmarked) / 20
