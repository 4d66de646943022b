"""A takedown ends a file wherever its account shows it, and the trash doesn't bring the same file back."""

import pytest
from sqlalchemy import select, update

from common.adapters.sql.images.hiding import takedowns
from common.adapters.sql.images.tables import TRASHED_FILES
from tests.contract.keyed_images import on_sql
from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.by_path.publisher import KEY, link_of, publishing
from tests.support.by_path.sources import CAT, NEW, OLD, signed
from tests.support.files.pictures import photo_jpeg

pytestmark = on_sql
TWIN = "/s/shop/twin.jpg"
UNSEEN = "/s/shop/unseen.jpg"
OF_BOB = "/s/press/cat.jpg"
PDF = b"%PDF a document"


@pytest.fixture
async def alice(images):
    async with publishing(images, files=["pdf"]) as publisher:
        publisher.origin.files |= {"twin.jpg": OLD, "unseen.jpg": OLD, "a.pdf": PDF, "b.pdf": PDF}
        yield publisher


def ended(response):
    return {each["id"] for each in response.raise_for_status().json()["ended"]}


async def lift(alice, image, caller=ALICE):
    return await alice.http.delete(f"/api/v1/hidden-files/{image['id']}", headers=caller)


async def test_one_takedown_ends_every_image_of_the_file_and_keeps_it_out(alice):
    earlier = await alice.upload(NEW)
    image = await alice.upload(replace="true")
    again = await alice.upload(key=None)
    copy = await alice.copy(TWIN)
    urls = [CAT, TWIN, UNSEEN, *map(link_of, (earlier, image, again)), await alice.link(again, "flip")]
    await alice.statuses(CAT, *urls[3:])

    response = await alice.take_down(image, reason="A court's order")

    assert ended(response) == {each["id"] for each in (earlier, image, again, copy)}
    assert set(await alice.statuses(*urls)) == {404}
    assert {image["id"], copy["id"]} < set(response.json()["tags"])
    assert (await alice.world.get("/api/v1/images")).json()["items"] == []
    assert slug(await alice.send(key="shop/other.jpg")) == (409, "hidden-file")
    assert slug(await alice.patch(again, trashed=False)) == (409, "hidden-file")
    [hidden] = (await alice.world.get("/api/v1/hidden-files")).json()["items"]
    assert (hidden["key"], hidden["reason"]) == (KEY, "A court's order")
    trail = (await alice.http.get(f"/api/v1/audit?target={image['id']}", headers=ADMIN)).json()["items"]
    assert [each["action"] for each in trail] == ["image.takedown"]

    assert ended(await alice.take_down(image)) == set()
    await lift(alice, image)
    await alice.change(image, trashed=False)
    alice.restart()
    assert await alice.statuses(CAT, UNSEEN, link_of(earlier)) == [200, 200, 200]


async def test_its_path_stays_blocked_for_another_file_of_the_origin_but_not_for_an_upload(alice):
    await alice.take_down(await alice.copy())
    alice.origin.files["cat.jpg"] = NEW
    await alice.http.post("/api/v1/purges", json={"url": CAT}, headers=ALICE)
    assert await alice.statuses(CAT, "/s/shop//cat.jpg", signed(f"{CAT}?v=2")) == [404, 404, 404]

    await alice.upload(NEW)
    assert await alice.statuses(CAT) == [200]


async def test_a_copy_with_its_owners_work_goes_to_the_trash(alice):
    copy = await alice.change(await alice.copy(), tags=["cat"])
    link = await alice.link(copy)

    [item] = (await alice.take_down(copy)).json()["ended"]

    assert (item["is_deleted"], await alice.statuses(CAT, link)) == (False, [404, 404])
    assert slug(await alice.patch(copy, trashed=False)) == (409, "hidden-file")
    await lift(alice, copy)
    assert (await alice.change(copy, trashed=False))["tags"] == ["cat"]
    assert await alice.statuses(CAT, link) == [200, 200]


async def test_an_origins_file_that_changes_into_a_hidden_one_is_not_shown(alice):
    alice.origin.files["twin.jpg"] = NEW
    await alice.copy(TWIN)
    await alice.take_down(await alice.upload())
    alice.origin.files["twin.jpg"] = OLD
    assert await alice.statuses(f"{TWIN}?v=2", TWIN) == [404, 404]


async def test_a_file_that_hide_refuses_binds_the_copies_that_are_there(alice):
    await alice.copy(TWIN)
    image = await alice.upload()
    await alice.http.put(f"/api/v1/hidden-files/{image['id']}", headers=ALICE)
    alice.restart()
    assert await alice.statuses(TWIN, CAT) == [404, 200]


@pytest.mark.parametrize(("caller", "status"), [(ALICE, 200), (ADMIN, 404)])
async def test_only_an_admins_takedown_binds_every_source(alice, caller, status):
    await alice.statuses(OF_BOB)
    image = await alice.upload()
    await alice.take_down(image, caller)

    assert await alice.statuses(OF_BOB, "/s/press/unseen.jpg") == [status, status]
    assert (await lift(alice, image)).status_code == (403 if caller is ADMIN else 200)


@pytest.mark.parametrize(
    "url",
    [
        f"https://cdn.example.com{CAT}?w=20&s=wrong",
        "/imgproxy/unsafe/w:20/plain/http://127.0.0.1:9/media/cat.jpg",
        "/thumbor/unsafe/20x0/127.0.0.1:9/media/cat.jpg",
    ],
)
async def test_a_url_that_nobody_has_visited_is_taken_down(alice, url):
    assert slug(await alice.take_down(url, BOB)) == (404, "not-found")
    assert len(ended(await alice.take_down(url))) == 1
    assert await alice.statuses(CAT, TWIN) == [404, 404]
    assert (await alice.take_down(url)).json()["hidden_file"]["key"] == KEY


async def test_a_link_names_its_image_and_a_wrong_url_nothing(alice):
    image = await alice.upload()
    assert slug(await alice.take_down("/s/shop/typo.jpg")) == (404, "not-found")
    assert ended(await alice.take_down(f"https://cdn.example.com{link_of(image)}")) == {image["id"]}


async def test_a_file_that_is_sent_unchanged_goes_under_all_its_names(alice):
    alice.origin.files["c.pdf"] = PDF.upper()
    assert ended(await alice.take_down("/s/shop/a.pdf")) == set()
    assert await alice.statuses("/s/shop/a.pdf", "/s/shop/b.pdf", "/s/shop/c.pdf") == [404, 404, 200]


async def test_pictures_that_bear_it_as_a_watermark_are_named(alice):
    mark = await alice.upload(key=None)
    other = await alice.upload(NEW, key=None)
    steps = [f"watermark:{mark['id']}", f"watermark:{other['id']}|watermark:{mark['id']}", f"watermark:{other['id']}"]
    bearers = [await alice.upload(photo_jpeg(40, 30), key=None, processing=each) for each in steps]

    twin = await alice.upload(key=None)

    first, repeat = [(await alice.take_down(twin)).json() for _ in range(2)]

    assert {each["image_id"] for each in first["remaining"]} == {each["id"] for each in bearers[:2]}
    assert (repeat["remaining"], set(repeat["tags"])) == (first["remaining"], set(first["tags"]))


async def test_an_earlier_version_with_another_file_is_named_until_it_is_taken_down_too(alice):
    earlier = await alice.upload()
    await alice.upload(NEW, replace="true")
    [remainder] = (await alice.take_down(CAT)).json()["remaining"]
    assert (remainder["kind"], remainder["image_id"]) == ("other-file", earlier["id"])

    await alice.take_down(earlier)
    assert ((await alice.take_down(CAT)).json()["remaining"], await alice.statuses(TWIN)) == ([], [404])


async def test_a_repeat_by_url_spares_the_substitute(alice):
    await alice.take_down(CAT)
    await alice.upload(NEW)
    assert slug(await alice.take_down(CAT)) == (409, "key-taken")
    assert await alice.statuses(CAT) == [200]


async def test_more_images_than_one_transaction_takes_are_ended_too(alice, monkeypatch):
    monkeypatch.setattr(takedowns, "IMAGES_AT_ONCE", 2)
    uploads = [await alice.upload(key=f"{number}.jpg", processing="none") for number in range(5)]
    assert ended(await alice.take_down(uploads[-1])) == {each["id"] for each in uploads}


async def empty_trash(alice, image):
    (await alice.http.delete(f"/api/v1/images/{image['id']}", headers=ALICE)).raise_for_status()


async def test_the_origins_same_file_does_not_take_the_place_of_a_trashed_upload(alice):
    image = await alice.upload()
    await alice.change(image, trashed=True)
    assert await alice.statuses(CAT, "/s/shop//cat.jpg", TWIN) == [404, 404, 200]

    await empty_trash(alice, image)
    alice.restart()
    assert await alice.statuses(CAT) == [404]
    assert slug(await alice.send(respect_trash="true")) == (409, "trashed-file")

    alice.origin.files["cat.jpg"] = NEW
    alice.restart()
    assert await alice.statuses(CAT) == [200]


async def test_an_earlier_version_that_went_to_the_trash_does_not_return_either(alice):
    await alice.upload()
    await alice.change(await alice.upload(NEW, replace="true"), trashed=True)
    assert await alice.statuses(CAT) == [404]


async def test_a_trashed_upload_is_not_sent_unchanged_from_the_origin(alice):
    alice.origin.files["a.pdf"] = OLD
    await alice.change(await alice.upload(key="shop/a.pdf"), trashed=True)
    assert await alice.statuses("/s/shop/a.pdf") == [404]


async def erase_alice(images):
    await images.begin_erasure("alice")
    while await images.remove_records("alice", 1):
        pass


async def test_an_erasure_keeps_a_paths_closed_files_without_the_name(alice, images):
    image = await alice.change(await alice.upload(), trashed=True)
    await images.execute(update(TRASHED_FILES).values(owner="alice"))  # as 2.1.0 has written it
    await erase_alice(images)
    rows = await images.database.scan(select(TRASHED_FILES.c.owner, TRASHED_FILES.c.sha256))
    assert rows.all() == [("", image["sha256"])]
    assert await images.is_closed("alice", KEY, image["sha256"])


async def test_only_an_admins_takedown_outlasts_the_erasure_until_it_is_lifted(alice, images):
    image = await alice.upload()
    await alice.take_down(image, ADMIN, reason="Alice's neighbour has complained")
    await alice.take_down(await alice.upload(NEW, key="other.jpg"))

    await erase_alice(images)

    assert await alice.statuses(OF_BOB) == [404]
    [record] = (await alice.http.get("/api/v1/hidden-files?owner=*", headers=ADMIN)).json()["items"]
    assert (record["image_id"], record["owner"], record["key"], record["reason"]) == (image["id"], "", None, None)
    assert (await lift(alice, image, BOB)).status_code == 404
    assert (await lift(alice, image, ADMIN)).status_code == 200
    alice.restart()
    assert await alice.statuses("/s/press/unseen.jpg") == [200]


async def hidden_files(alice, caller=ALICE):
    response = await alice.http.get("/api/v1/hidden-files?owner=*", headers=caller)
    return response.raise_for_status().json()["items"]


async def test_the_list_has_present_names_and_says_who_may_lift(alice):
    image = await alice.upload()
    await alice.http.post(f"/api/v1/images/{image['id']}/takedown", headers=ADMIN)
    await alice.change(image, filename="renamed.jpg")

    for caller, expected in (ALICE, [("renamed.jpg", False)]), (ADMIN, [("renamed.jpg", True)]), (BOB, []):
        assert [(each["filename"], each["may_lift"]) for each in await hidden_files(alice, caller)] == expected
    await alice.http.delete(f"/api/v1/images/{image['id']}", headers=ALICE)
    assert [each["filename"] for each in await hidden_files(alice)] == [None]


async def test_lifting_says_that_an_admins_takedown_still_binds_the_account(alice):
    image, twin = await alice.upload(), await alice.upload(key=None)
    await alice.take_down(image)
    await alice.http.post(f"/api/v1/images/{twin['id']}/takedown", headers=ADMIN)

    assert (await lift(alice, image)).json()["still_refused_by"] == "account"
    assert (await lift(alice, twin, ADMIN)).json()["still_refused_by"] is None


async def test_lifting_says_that_a_takedown_in_another_account_still_binds_the_sources(alice):
    image = await alice.upload()
    await alice.take_down(image)
    (await alice.http.post("/api/v1/takedowns", json={"url": OF_BOB}, headers=ADMIN)).raise_for_status()

    assert (await lift(alice, image)).json()["still_refused_by"] == "sources"
    assert await alice.statuses(UNSEEN) == [404]
