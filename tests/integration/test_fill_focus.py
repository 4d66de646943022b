"""`fill:focus` through each interface of a running service, with real pixels."""

import io
import json
from contextlib import closing

import pytest
from PIL import Image

from common.domain.delivery.link import link_path
from tests.browser.detail_view import halves
from tests.support.api.links import KEY
from tests.support.by_path.sources import signed
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedStack

SQUARE = "resize:50x50:fill:focus|format:png"
AT_RIGHT = "resize:50x50:fill:0.9x0.5|format:png"
PICTURE = halves("red", "blue")
MIDDLE = ["red", "blue"]
RIGHT = ["blue", "blue"]
pytestmark = pytest.mark.xdist_group("fill_focus")


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    shown = {"owner": "user", "public": True}
    sources = {"shop": shown, "plates": shown | {"defaults": "steps=redact:600x20%2B0%2B0"}}
    settings = {"SOURCES": json.dumps(sources), "PRESETS": json.dumps({"square": SQUARE})}
    with closing(ForkedStack(tmp_path_factory.mktemp("focus"), settings, None)) as stack:
        stack.start()
        yield stack


def call(stack, method, path, **body):
    return stack.http.request(method, path, headers=stack.as_user() | {"Prefer": "wait=20"}, json=body or None)


def upload(stack, key, **form):
    return stack.upload(stack.as_user() | {"Prefer": "wait=20"}, PICTURE, "halves.png", key=key, **form)


def focused(stack, key, **form):
    image = upload(stack, key, **(form or {"processing": "none"})).json()
    return call(stack, "PATCH", image["links"]["self"], focus=[0.9, 0.5]).json()


def settled(stack, image, name):
    def made():
        rendition = call(stack, "GET", image["links"]["self"]).json()["renditions"][name]
        return rendition if rendition["result"] and not rendition["remaking"] else None

    return wait_until(made, name)


def sides(response):
    assert response.status_code == 200, response.text
    picture = Image.open(io.BytesIO(response.content)).convert("RGB")
    pixels = [picture.getpixel((x, 40)) for x in (5, 45)]
    return ["red" if red > blue else "blue" for red, _, blue in pixels]


def test_a_rendition_follows_and_its_old_link_does_not(stack):
    image = upload(stack, "follows.png", rendition="square").json()
    old = image["renditions"]["square"]
    assert (old["processing"], old["focus_processing"]) == ("resize:50x50:fill|format:png", SQUARE)

    patched = call(stack, "PATCH", image["links"]["self"], focus=[0.9, 0.5]).json()

    assert patched["renditions"]["square"]["remaking"]
    new = settled(stack, image, "square")
    assert (new["processing"], new["focus_processing"]) == (AT_RIGHT, SQUARE)
    assert [sides(stack.http.get(each["result"]["url"])) for each in (old, new)] == [MIDDLE, RIGHT]


def test_a_repeated_upload_is_compared_by_what_it_asked_for(stack):
    image = focused(stack, "repeated.png", processing=SQUARE)

    assert upload(stack, "repeated.png", processing=SQUARE).json()["id"] == image["id"]
    settled(stack, image, "default")
    assert upload(stack, "repeated.png", processing=SQUARE).json()["id"] == image["id"]
    refused = upload(stack, "repeated.png", processing=AT_RIGHT)
    assert (refused.status_code, SQUARE in refused.json()["detail"]) == (409, True)


def test_a_name_follows_from_the_request_with_focus_to_the_one_without(stack):
    image = focused(stack, "named.png")
    path = f"{image['links']['self']}/renditions/thumb"

    added = call(stack, "PUT", path, processing="@square").json()
    again = call(stack, "PUT", path, remake=True).json()
    fixed = call(stack, "PUT", path, processing=AT_RIGHT).json()

    assert [(each["processing"], each["focus_processing"]) for each in (added, again, fixed)] == [
        (AT_RIGHT, SQUARE),
        (AT_RIGHT, SQUARE),
        (AT_RIGHT, None),
    ]
    assert not call(stack, "PATCH", image["links"]["self"], focus=None).json()["renditions"]["thumb"]["remaking"]


def test_the_services_links_hold_the_point_and_signed_ones_must_name_it(stack):
    image = focused(stack, "linked.png")
    own = image["links"]["self"]

    one = call(stack, "POST", f"{own}/links", processing="resize:50x50:fill:focus|format:auto").json()["url"]
    [many] = call(stack, "POST", "/api/v1/links", processing="@square", keys=["linked.png"]).json()["items"]
    self_signed = stack.http.get(link_path(KEY, image["id"], SQUARE))

    assert one.endswith("/resize:50x50:fill:0.9x0.5/format:auto")
    assert sides(stack.http.get(many["url"])) == RIGHT
    assert sides(call(stack, "GET", f"{own}/preview?processing={SQUARE}")) == RIGHT
    assert (self_signed.status_code, "fill:0.3x0.7" in self_signed.json()["detail"]) == (422, True)
    command = run_command("sign", image["id"], SQUARE)
    assert (command.returncode != 0, "a link that you sign" in command.stderr) == (True, True)


def test_paths_follow_at_once(stack):
    image = upload(stack, "shop/halves.png", processing="none").json()
    urls = [signed(f"/s/shop/halves.png?steps={SQUARE.replace('|', '%7C')}"), "/s/shop/halves.png?preset=square"]
    assert [sides(stack.http.get(url)) for url in urls] == [MIDDLE, MIDDLE]

    call(stack, "PATCH", image["links"]["self"], focus=[0.9, 0.5])

    assert [sides(stack.http.get(url)) for url in urls] == [RIGHT, RIGHT]
    proposed = call(stack, "GET", f"/api/v1/processing?image={image['id']}&processing={SQUARE}").json()
    assert proposed["processing"] == SQUARE
    assert proposed["source_url"].endswith("/s/shop/halves.png?w=50&h=50&fit=crop&fm=png")


def test_it_never_moves_a_crop_under_a_hidden_area(stack):
    focused(stack, "shop/hiding.png")
    focused(stack, "plates/hiding.png")

    refusals = [
        upload(stack, "refused.png", processing=f"{SQUARE}|redact:9x9+0+0"),
        stack.http.get(signed("/s/shop/hiding.png?preset=square&steps=redact:9x9%2B0%2B0")),
    ]

    assert [(each.status_code, "before a hidden area" in each.text) for each in refusals] == [(422, True)] * 2
    assert sides(stack.http.get("/s/plates/hiding.png?preset=square")) == RIGHT
