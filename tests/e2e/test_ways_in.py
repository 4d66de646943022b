"""Tickets and direct uploads on the running service."""

from uuid import uuid4

from tests.support.direct_uploads import UPLOADS, announcement
from tests.support.pictures import photo_jpeg


def test_a_visitor_gets_a_picture_and_only_the_shop_sees_its_labels(stack):
    user, secret = stack.as_user(), uuid4().hex
    terms = {"renditions": {f"w{width}": f"resize:{width}" for width in (10, 20, 30)}, "tags": [secret], "metadata": {"a": secret}}
    url = stack.http.post("/api/v1/tickets", headers=user, json=terms).json()["url"]

    answer = stack.http.post(url, files={"file": photo_jpeg(64, 48)}, data={"tag": "own"}, headers={"Prefer": "wait=30"})

    assert [each["result"]["width"] for each in answer.json()["renditions"].values()] == [10, 20, 30]
    image = stack.final(user, answer.json()["id"])
    assert (image["tags"], image["metadata"]) == (terms["tags"], terms["metadata"])
    assert secret not in answer.text
    assert "owner" not in answer.json()


def test_direct_uploads_with_one_key_make_one_image(stack):
    user, picture, key, ids = stack.as_user(), photo_jpeg(1200, 900), uuid4().hex, set()

    for _ in range(2):
        upload = stack.http.post(UPLOADS, headers=user, json=announcement(picture, key=key)).json()
        stack.http.request(**upload["upload"], content=picture).raise_for_status()
        ids |= {stack.http.post(upload["links"]["complete"], headers=user).json()["id"] for _ in range(2)}

    assert [stack.final(user, each)["status"] for each in ids] == ["completed"]
