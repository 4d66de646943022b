"""Tickets and direct uploads on the running service."""

from uuid import uuid4

from tests.e2e.conftest import also_through_nginx
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.files.pictures import coloured_pdf, photo_jpeg


@also_through_nginx
def test_a_visitor_gets_a_picture_and_only_the_shop_sees_its_labels(stack):
    user = stack.as_user()
    secret = uuid4().hex
    options = {
        "renditions": {f"w{width}": f"resize:{width}" for width in (10, 20, 30)},
        "tags": [secret],
        "metadata": {"a": secret},
    }
    url = stack.http.post("/api/v1/tickets", headers=user, json=options).json()["url"]

    response = stack.http.post(
        url, files={"file": photo_jpeg(64, 48)}, data={"tag": "own"}, headers={"Prefer": "wait=30"}
    )

    assert [each["result"]["width"] for each in response.json()["renditions"].values()] == [10, 20, 30]
    image = stack.final(user, response.json()["id"])
    assert (image["tags"], image["metadata"]) == (options["tags"], options["metadata"])
    assert secret not in response.text
    assert "owner" not in response.json()


def test_a_worker_measures_a_pdf_before_the_202(stack):
    user = stack.as_user()
    document = coloured_pdf("red", "blue")
    url = stack.http.post(
        "/api/v1/tickets", headers=user, json={"processing": "resize:30", "pdf": True, "max_uploads": 2}
    ).json()["url"]

    image = stack.http.post(url, files={"file": document}, headers={"Prefer": "wait=30"}).json()

    assert (image["pages"], image["width"], image["height"], image["result"]["content_type"]) == (
        2,
        300,
        400,
        "image/png",
    )
    assert [stack.http.post(url, files={"file": b"%PDF-1.7 damaged"}).status_code for _ in range(2)] == [415, 410]
    original = stack.http.get(f"/api/v1/images/{image['id']}/original", headers=user)
    assert (original.content, original.headers["Content-Disposition"].split(";")[0]) == (document, "attachment")


def test_direct_uploads_with_one_key_make_one_image(stack):
    user = stack.as_user()
    picture = photo_jpeg(1200, 900)
    key = uuid4().hex
    ids = set()

    for _ in range(2):
        upload = stack.http.post(UPLOADS, headers=user, json=announcement(picture, key=key)).json()
        stack.http.request(**upload["upload"], content=picture).raise_for_status()
        ids |= {stack.http.post(upload["links"]["complete"], headers=user).json()["id"] for _ in range(2)}

    assert [stack.final(user, each)["status"] for each in ids] == ["completed"]


@also_through_nginx
def test_a_shop_replaces_a_photo_by_one_that_is_too_large_for_a_form(stack):
    user = stack.as_user()
    key = uuid4().hex
    good = photo_jpeg(1200, 900)
    large = good.ljust(11 << 20, b"\0")

    def sent(content):
        options = announcement(content, key=key, replace=True, processing="none")
        upload = stack.http.post(UPLOADS, headers=user, json=options).json()
        stack.http.request(**upload["upload"], content=content).raise_for_status()
        return stack.final(user, stack.http.post(upload["links"]["complete"], headers=user).json()["id"])

    old = sent(photo_jpeg(64, 48))
    link = stack.http.post(f"{old['links']['self']}/links", headers=user, json={"processing": "resize:32"}).json()[
        "url"
    ]
    stack.http.get(link).raise_for_status()
    assert (old["replaces"], old["placeholder"]) == (None, None)
    assert sent(good[: len(good) // 2])["status"] == "failed"
    (kept,) = stack.http.get("/api/v1/images", headers=user, params={"key": key}).json()["items"]
    assert (kept["id"], bool(kept["placeholder"])) == (old["id"], True)

    new = sent(large)

    assert (new["key"], new["replaces"], bool(new["placeholder"])) == (key, old["id"], True)
    assert stack.http.get(link).status_code == 200
