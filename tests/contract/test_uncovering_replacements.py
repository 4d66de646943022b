"""No picture takes the place of a redacted one by accident, and hiding more of a file ends its earlier versions."""

import pytest

from tests.contract.keyed_images import on_sql
from tests.support.api.gateway import slug
from tests.support.api.replacements import directly
from tests.support.by_path.publisher import KEY, WAITING, link_of, publishing
from tests.support.by_path.sources import CAT, NEW, OLD

pytestmark = on_sql
REDACT = "redact:10x10+5+5"
ELSEWHERE = "redact:10x10+20+20"
# The same pixels with a comment.
SAVED_AGAIN = OLD[:2] + b"\xff\xfe\x00\x05new" + OLD[2:]


@pytest.fixture
async def alice(images):
    async with publishing(images) as publisher:
        yield publisher


@pytest.mark.parametrize(
    ("file", "steps", "is_refused"),
    [
        (SAVED_AGAIN, "resize:20", True),
        (SAVED_AGAIN, "none", True),
        (SAVED_AGAIN, ELSEWHERE, True),
        (SAVED_AGAIN, "redact:20x20+0+0|resize:20", False),
        (NEW, "resize:20", True),
        (NEW, ELSEWHERE, False),
    ],
    ids=["plain", "none", "elsewhere", "larger area", "other size, plain", "other size, same kind"],
)
async def test_another_file_must_hide_as_much_as_the_image_that_it_replaces(alice, file, steps, is_refused):
    await alice.upload(processing=REDACT)
    response = await alice.send(file, replace="true", processing=steps)
    if is_refused:
        assert slug(response) == (409, "would-uncover")
    else:
        assert (await alice.get(response.json()))["key"] == KEY


async def test_a_blurred_picture_may_give_way_to_another_file(alice):
    await alice.upload(processing="blur:5")
    assert (await alice.upload(NEW, replace="true"))["key"] == KEY


@pytest.mark.parametrize("file", [OLD, SAVED_AGAIN], ids=["same file", "saved again"])
async def test_the_owner_can_uncover_on_purpose(alice, file):
    await alice.upload(processing=REDACT)
    assert (await alice.upload(file, replace="true", uncover="true"))["key"] == KEY


async def test_a_move_must_hide_as_much_too(alice):
    await alice.upload(processing=REDACT)
    other = await alice.upload(SAVED_AGAIN, key="other.jpg")
    assert slug(await alice.patch(other, key=KEY, replace=True)) == (409, "would-uncover")
    assert (await alice.change(other, key=KEY, replace=True, uncover=True))["key"] == KEY


@pytest.mark.parametrize(("terms", "status"), [({}, 409), ({"uncover": True}, 202)])
async def test_a_direct_upload_uncovers_only_if_it_was_announced_so(alice, terms, status):
    await alice.upload(processing=REDACT)
    response = await directly(alice.world, NEW, key=KEY, replace=True, **terms)
    assert response.status_code == status


@pytest.mark.parametrize("file", [OLD, SAVED_AGAIN], ids=["same file", "saved again"])
async def test_an_upload_must_hide_what_the_copy_at_its_path_does(alice, file):
    copy = await alice.copy()
    name = f"/api/v1/images/{copy['id']}/renditions/public"
    (await alice.http.put(name, json={"processing": REDACT}, headers=WAITING)).raise_for_status()
    assert slug(await alice.send(file)) == (409, "would-uncover")
    assert (await alice.upload(file, processing=REDACT))["key"] == KEY


async def test_the_same_file_that_hides_more_sends_its_earlier_versions_to_the_trash(alice):
    plain = await alice.upload()
    smaller = await alice.upload(replace="true", processing="resize:10")
    assert await alice.statuses(link_of(plain)) == [200]

    redacted = await alice.upload(replace="true", processing=REDACT)
    assert await alice.statuses(link_of(plain), link_of(smaller), link_of(redacted), CAT) == [404, 404, 200, 200]

    await alice.change(redacted, trashed=True)
    await alice.change(redacted, trashed=False)
    assert await alice.statuses(link_of(plain), link_of(smaller)) == [404, 404]


async def test_a_move_that_hides_more_of_the_same_file_does_so_too(alice):
    plain = await alice.upload()
    redacted = await alice.upload(key="other.jpg", processing=REDACT)
    await alice.change(redacted, key=KEY, replace=True)
    assert await alice.statuses(link_of(plain), link_of(redacted)) == [404, 200]
