"""URLs that imgix's own clients and unpic make, sent to the standalone service.

The clients only compute them.
"""

import io
import json
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from PIL import Image

from tests.support.files.pictures import photo_jpeg
from tests.support.repeats import repeats
from tests.support.running.forked import ForkedStack
from tests.support.running.node import npm_install, run_in

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("imgix")]

TOKEN = "FOO123bar"
PRIVATE = "private.example.com"
PUBLIC = "public.example.com"
ODD_PATHS = ["with space.jpg", "Köln/straße 猫.jpg", "a+b,c&d=e.jpg", "100%.jpg", "what?#.jpg", "(1)[2]@~'!$;:.jpg"]
# The parameters, and the size that they make of 600 × 400.
SIGNED = [
    ({}, (600, 400)),
    ({"w": 900}, (900, 600)),
    ({"w": 160, "ar": "16:9", "fit": "crop", "crop": "faces,top", "dpr": 2}, (320, 180)),
    ({"rect": "10,20,300,100", "w": 0.5, "blur": 20, "sat": -50, "flip": "h"}, (150, 50)),
    ({"w": 99, "h": 99, "fit": "fill", "bg": "#f80", "mask": "corners", "corner-radius": "9,9,0,0"}, (99, 99)),
    ({"h": 40, "dl64": "café 1.jpg"}, (60, 40)),
    ({"steps": "crop:30x20+1+2|rotate:90"}, (20, 30)),
]
CASES = [["cat.jpg", parameters] for parameters, _ in SIGNED] + [[path, {"w": 30}] for path in ODD_PATHS]
SIZES = [size for _, size in SIGNED] + [(30, 20)] * len(ODD_PATHS)

PYTHON = """
import json, sys
from imgix import UrlBuilder
host, token, cases = json.loads(sys.argv[1])
client = UrlBuilder(host, sign_key=token)
print(json.dumps({
    "urls": [client.create_url(*case) for case in cases],
    "fluid": client.create_srcset("cat.jpg", {"ar": "2:1", "fit": "crop"}, start=100, stop=200),
    "fixed": client.create_srcset("cat.jpg", {"w": 30}),
    "marked": client.create_url("cat.jpg", {"mark64": "logo.png", "txt": "© us", "txt-shad": 5}),
}))
"""
JAVASCRIPT = """
import ImgixClient from "@imgix/js-core";
const [domain, secureURLToken, cases] = JSON.parse(process.argv[1]);
const client = new ImgixClient({ domain, secureURLToken });
console.log(JSON.stringify({
  urls: cases.map(([path, parameters]) => client.buildURL(path, parameters)),
  fluid: client.buildSrcSet("cat.jpg", { ar: "2:1", fit: "crop" }, { minWidth: 100, maxWidth: 200 }),
  fixed: client.buildSrcSet("cat.jpg", { w: 30 }),
  marked: client.buildURL("cat.jpg", { mark64: "logo.png", txt: "© us", "txt-shad": 5 }),
}));
"""
UNPIC = """
import { transformUrl } from "unpic";
console.log(JSON.stringify(JSON.parse(process.argv[1]).map((options) => transformUrl({ provider: "imgix", \
...options }))));
"""


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    folder = tmp_path_factory.mktemp("imgix")
    for path in ("cat.jpg", *ODD_PATHS):
        (folder / "pictures" / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / "pictures" / path).write_bytes(photo_jpeg(600, 400))
    sources = {
        "private": {"origin": str(folder / "pictures"), "host": PRIVATE, "imgix_token": TOKEN},
        "public": {"origin": str(folder / "pictures"), "host": PUBLIC, "public": True},
    }
    stack = ForkedStack(folder, {"SOURCES": json.dumps(sources)}, None)
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    npm_install(folder, "@imgix/js-core@3.8.0", "js-base64@3.7.8", "md5@2.3.0", "ufo@1.6.4", "unpic@4.2.2")
    return lambda script, data: json.loads(
        run_in(folder, "node", "--input-type=module", "-e", script, json.dumps(data))
    )


@pytest.fixture(scope="module", params=["python", *repeats("javascript")])
def made(request, tmp_path_factory):
    data = [PRIVATE, TOKEN, CASES]
    if request.param == "javascript":
        return request.getfixturevalue("node")(JAVASCRIPT, data)
    folder = tmp_path_factory.mktemp("python")
    uv = Path(sys.executable).with_name("uv")
    subprocess.run(
        [uv, "pip", "install", "--quiet", "--python", sys.executable, "--target", folder, "imgix==4.0.0"], check=True
    )
    return json.loads(subprocess.check_output([sys.executable, "-c", PYTHON, json.dumps(data)], cwd=folder))


def get(stack, url, accept="*/*"):
    """Asks the service on loopback, as if the URL's host were its name."""
    parts = urlsplit(url)
    return stack.http.get(f"{parts.path}?{parts.query}", headers={"Host": parts.netloc, "Accept": accept})


def shown(stack, url, accept="*/*"):
    response = get(stack, url, accept)
    assert response.status_code == 200, (url, response.text)
    with Image.open(io.BytesIO(response.content)) as picture:
        return picture.format, picture.size


def test_signed_urls_show_their_pictures(stack, made):
    assert [shown(stack, url) for url in made["urls"]] == [("JPEG", size) for size in SIZES]
    assert "caf%C3%A9%201.jpg" in get(stack, made["urls"][5]).headers["Content-Disposition"]


def test_each_candidate_of_a_srcset_has_its_width(stack, made):
    fluid, fixed = ([candidate.split() for candidate in made[name].split(",\n")] for name in ("fluid", "fixed"))
    widths = [int(descriptor.removesuffix("w")) for _, descriptor in fluid]

    assert len(widths) > 3
    assert [shown(stack, url)[1] for url, _ in fluid] == [(width, (width + 1) // 2) for width in widths]
    assert [shown(stack, url)[1] for url, _ in fixed] == [(30 * dpr, 20 * dpr) for dpr in range(1, 6)]


def test_changed_url_and_text_are_refused(stack, made):
    marked = get(stack, made["marked"])

    assert get(stack, made["urls"][1].replace("w=900", "w=901")).status_code == 403
    assert (marked.status_code, "txt-shad" in marked.text) == (422, True)


def test_unpic_urls_need_no_signature(stack, node):
    url = f"https://{PUBLIC}/cat.jpg"
    cases = [
        ({"url": url, "width": 300}, ("WEBP", (300, 200))),
        ({"url": url, "width": 100, "height": 100, "format": "png"}, ("PNG", (100, 100))),
        ({"url": url, "width": 1920, "height": 1080, "quality": 60}, ("WEBP", (600, 338))),
        ({"url": f"{url}?w=9&fit=crop&crop=top,left", "width": 50, "height": 80}, ("WEBP", (50, 80))),
        ({"url": f"https://localhost:{stack.port}/s/public/Köln/straße 猫.jpg", "width": 30}, ("WEBP", (30, 20))),
    ]

    urls = node(UNPIC, [options for options, _ in cases])

    assert [shown(stack, each, "image/webp,*/*") for each in urls] == [expected for _, expected in cases]
