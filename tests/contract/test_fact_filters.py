"""Lists and archives of the images that have exactly a keyword, a credit or a creator."""

import pytest

from common.adapters.sql.images.listing import search_index
from common.domain.images.embedded import Embedded
from tests.contract.keyed_images import add
from tests.contract.labelled_images import IMAGES, listed
from tests.support.api.gateway import ALICE

ARCHIVES = "/api/v1/archives"


async def photo(world, owner="alice", **facts):
    image = await add(world.images, "1", "resize:10", key=None, owner=owner)
    await world.images.record_embedded({image.id: Embedded(**facts)})
    return image.id


@pytest.fixture(params=["scan", "index"])
def either_way(request, monkeypatch):
    if request.param == "index":
        monkeypatch.setattr(search_index, "SAMPLE", 1)
        monkeypatch.setattr(search_index, "LONGER", 1)


@pytest.mark.usefixtures("either_way")
async def test_only_the_whole_text_of_that_field_counts(world):
    keyword = await photo(world, keywords=("sea", "AP"), taken_at="2024-05-01")
    credit = await photo(world, credit="AP")
    creator = await photo(world, creator="Ann Lee ;  AP; Bo")
    everywhere = await photo(world, creator="ap", credit="Ap", keywords=("aP", "sea"))
    await photo(world, title="AP", caption="AP", copyright="AP")
    await photo(world, creator="AP Lee", credit="AP; dpa", keywords=("Japan", "April", "sea; AP"))
    await photo(world, "bob", creator="AP", credit="AP", keywords=("AP",))
    await add(world.images, "1", "resize:10", key=None)

    assert await listed(world, keyword="AP", limit=1) == [everywhere, keyword]
    assert await listed(world, credit=" ap ") == [everywhere, credit]
    assert await listed(world, creator="AP") == [everywhere, creator]
    assert await listed(world, creator="ann lee") == [creator]
    assert await listed(world, creator="Lee") == []
    assert await listed(world, keyword="AP", order="taken", limit=1) == [keyword, everywhere]
    assert await listed(world, keyword="sea", credit="AP", q="sea") == [everywhere]


@pytest.mark.usefixtures("either_way")
async def test_case_is_ignored_as_for_tags_and_every_sign_is_text(world):
    texts = ["Café", "Cafe", "İzmir", "Οδός", "東京", "100%", "1_0%", 'a "b" \\t', "a  b", "a b", "\\", "Straße"]
    ids = {text: await photo(world, creator=text, credit=text, keywords=(text,)) for text in texts}
    asked = {"CAFE\u0301": "Café", "izmir": "İzmir", "ΟΔΌΣ": "Οδός"} | {text: text for text in texts}
    two_lines = await photo(world, credit="Coast\nPictures")

    for name in ("keyword", "credit", "creator"):
        for text, stored in asked.items():
            assert await listed(world, **{name: text}) == [ids[stored]], (name, text)
    assert await listed(world, credit="Coast\nPictures") == [two_lines]


async def test_an_archive_has_what_the_list_has(world):
    await photo(world, creator="Ann", credit="AP", keywords=("sea",))
    await photo(world, caption="Ann at sea in Japan")

    for wanted in ({"keyword": "sea"}, {"credit": "AP"}, {"creator": "Ann"}):
        assert (await world.http.post(ARCHIVES, json=wanted, headers=ALICE)).json()["count"] == 1


@pytest.mark.parametrize(
    ("name", "text"),
    [("keyword", ""), ("credit", " "), ("creator", "Ann; Bo"), ("keyword", "a\tb"), ("credit", "a" * 1001)],
    ids=["empty", "blank", "two names", "tab", "long"],
)
async def test_a_text_that_no_image_can_have_is_refused(world, name, text):
    in_list = await world.http.get(IMAGES, params={name: text}, headers=ALICE)
    in_archive = await world.http.post(ARCHIVES, json={name: text}, headers=ALICE)

    for response in (in_list, in_archive):
        assert response.status_code == 422
        assert name in response.json()["detail"]


async def test_a_cursor_of_another_filter_and_a_second_keyword_are_refused(world):
    for _ in range(2):
        await photo(world, credit="AP", keywords=("AP",))
    cursor = (await world.http.get(IMAGES, params={"limit": 1, "keyword": "AP"}, headers=ALICE)).json()["next_cursor"]

    for query in ({"cursor": cursor}, {"cursor": cursor, "credit": "AP"}, {"keyword": ["sea", "AP"]}):
        assert (await world.http.get(IMAGES, params=query, headers=ALICE)).status_code == 422, query
