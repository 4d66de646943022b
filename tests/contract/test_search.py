"""Lists with `q`, `trashed` and `earlier`, through the gateway on every adapter and the fake."""

import json
import random
import re
from itertools import product

import pytest

from common.adapters.sql.images.embedded_columns import embedded_columns
from common.adapters.sql.images.listing import search_index
from common.adapters.sql.images.listing.search_forms import required_parts
from common.adapters.sql.images.tables import IMAGES as IMAGE_ROWS
from common.domain.images.embedded import Embedded
from common.domain.images.label_checks import folded
from common.domain.images.list_filter import ListFilter
from common.domain.images.search_text import TIDIED, searched_form
from tests.contract.labelled_images import listed
from tests.support.api.gateway import ADMIN, ALICE
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR, RESULT
from tests.support.servers.databases import recorded

IMAGES = "/api/v1/images"
TAGS = "/api/v1/tags"
# What LIKE, GLOB, JSON and regular expressions read specially, and letters with several forms.
PIECES = [
    *"aIks%_\\\"',[]{}:/*?^$.-(| éÉİıßſﬁΣςσΐᾳКк\u212a한😀",
    *"øŁẞ\u2019\u00b4\uff21\uff02が\u0e48",
    "e\u0301",
    "I\u0307",
    "\u1112\u1161\u11ab",
    '","',
    "\\u0000",
    "alt",
]


async def added(images, *, asks_to_replace=False, **fields):
    return (await images.add(image(**fields), HOUR, asks_to_replace=asks_to_replace)).image.id


async def completed(images, **fields):
    one = await added(images, **fields)
    await images.complete(one, (await images.claim(one, HOUR)).fence, RESULT)
    return one


async def test_each_word_is_in_the_name_the_key_a_tag_or_the_alt_text(world):
    metadata = {"note": "secret", "alt": "Ein Ka\u0308fer\nin İzmir", "more": {"alt": "deep"}}
    one = await added(world.images, filename="Straße.jpg", key="Posters/1", tags=("red", "κόσμος"), metadata=metadata)
    plain = await added(world.images, filename="red.png")
    await added(world.images, owner="bob", filename="red.png")

    for q in ("STRASSE", "posters/", "ΚΌΣΜΟΣ", "käfer", "izmir", " KÄFER\tred\u00a0post  .jpg "):
        assert await listed(world, q=q) == [one], q
    for q in ("secret", "deep", "alt", "note", "red nothing", "jpgposters", "nin", ",", '"', "[", "%", "_", "\\"):
        assert await listed(world, q=q) == [], q
    for q in ("red", "", "  "):
        assert await listed(world, q=q, limit=1) == [plain, one]


async def test_quotes_keep_words_together_and_commas_only_separate(world):
    ann = await added(world.images, filename="Ann Lée.jpg")
    annan = await added(world.images, filename="Lee Annan.jpg", tags=("news", "port"))

    for q in ('"ann lee"', "“Ann  Lee”", "„ann lee“, .jpg"):
        assert await listed(world, q=q) == [ann], q
    for q in ("Lee, Ann", '"ann lee', '"ann"; "lee"'):
        assert await listed(world, q=q) == [annan, ann], q
    assert await listed(world, q='"news port"') == []


async def test_the_end_of_a_sentence_and_commas_without_a_space_are_no_part_of_a_word(world):
    one = await added(world.images, filename="Ann Lee 1.5.jpg", tags=("北京", "雪景"))
    await added(world.images, filename="Lee Anna 15 jpg", tags=("北京",))

    for q in ("北京\uff0c雪景", "雪景、北京。", "「ann lee」、北京", '"ann lee".', "¿1.5?", "雪景!", "5.jpg.", ".jpg"):
        assert await listed(world, q=q) == [one], q
    for q in ("?", "、", '"北京、雪景"'):
        assert await listed(world, q=q) == [], q


UNTIDY = {
    "Ann\nLee": "ann lee",
    "Bob \r\n Ray": "bob ray",
    "Cy  Ode": "cy ode",
    "Di\tFox": "di fox",
    "Éva\u00a0\u2028Kun": "eva kun",
    "Groß \u200b\nEck": "gross eck",
    "Marie\u2011Claire": "marie-claire",
    "1939-45": "1939\u201345",
    "Donau\u00addampf\u200eer": "donaudampfer",
    "Seeweg": "see\u2060weg",
}


async def test_white_space_dashes_and_invisible_signs_hide_no_word(images):
    for text, word in UNTIDY.items():
        named = await added(images, filename=text)
        described = await added(images, metadata={"alt": text})

        page = await images.page(ListFilter(words=[word]), before=None, limit=9)

        assert {each.id for each in page} == {named, described}, text
    for word in ("annlee", "marie claire", "donau dampfer"):
        assert await images.page(ListFilter(words=[word]), before=None, limit=9) == [], word


async def test_the_index_tidies_each_character_that_a_search_tidies(images):
    odd = [each for each in map(chr, range(0x10000)) if any(re.match(pattern, each) for pattern in TIDIED)]
    texts = [f"a{each}b" for each in odd]
    one = await added(images, metadata={"alt": "-".join(texts)})

    page = await images.page(ListFilter(words=[searched_form("-".join(texts))]), before=None, limit=9)

    assert [each.id for each in page] == [one]


async def test_the_headline_and_the_place_are_searched_but_not_the_camera(images):
    one = await added(images)
    facts = Embedded(title="4711", headline="Storm hits pier", place="Tromsø, Norway", camera="Nikon D850")
    await images.execute(IMAGE_ROWS.update().values(embedded_columns(facts)))

    for word, expected in {"storm hits": [one], "tromso": [one], "nikon": [], "pier tromso": []}.items():
        assert [each.id for each in await images.page(ListFilter(words=[word]), before=None, limit=9)] == expected


def test_the_index_is_not_asked_for_a_sigma():
    """PostgreSQL 18 with ICU would look for a final one, which Θεσσαλονίκη doesn't have."""
    assert required_parts(["Θεσ"]) == [searched_form("Θε")]


async def test_accents_width_and_the_kind_of_apostrophe_are_ignored(images):
    alt = "l\u2019e\u0301te\u0301 \uff21\uff14 \uff76\uff9e\uff7d 한국 καρέκλα"
    one = await added(
        images, filename="Crème brûlée.png", key="Łódź/1", tags=("don't", "cœur", "ærø"), metadata={"alt": alt}
    )

    async def found(q):
        return [each.id for each in await images.page(ListFilter(owner="alice", words=q.split()), before=None, limit=9)]

    for q in (
        "creme brulee",
        "CRÊME",
        "lodz/",
        "l'ete",
        "don\u2019t",
        "don\u00b4t",
        "a4",
        "\uff43reme",
        "ガス",
        "한",
        "καρεκλα",
    ):
        assert await found(q) == [one], q
    assert await found("coeur AERO") == [one]
    for q in ("カス", "하", "cremes"):
        assert await found(q) == [], q


async def test_a_stack_of_marks_is_dropped_before_it_is_normalized(images):
    """Normalizing would sort the marks, in quadratic time.

    These are no accents, so a few of them count.
    """
    stacked = await added(images, metadata={"alt": "xy" + "\u0e48\u0e38" * 600 + "\ufdfaz"})
    await added(images, metadata={"alt": "xy\u0e48\u0e38z"})

    page = await images.page(ListFilter(owner="alice", words=["xyz"]), before=None, limit=9)

    assert [each.id for each in page] == [stacked]


async def test_an_alt_that_is_no_text_never_matches(world):
    for alt in (12, True, None, ["true"], {"true": 12}):
        await added(world.images, metadata={"alt": alt})
    with_nul = await added(
        world.images, metadata={"\0": "\0", "alt\0": "true", "alt": "before\0after \\u0000", "n": 10**400}
    )
    for q in ("12", "true", "null", "beforeafter"):
        assert await listed(world, q=q) == [], q
    assert await listed(world, q="before after \\u0000") == [with_nul]


async def test_half_a_surrogate_pair_never_reaches_the_search(world):
    one = await added(world.images, metadata={"alt": "\\ud800"})
    body = json.dumps({"metadata": {"alt": "\ud800"}})
    headers = ALICE | {"Content-Type": "application/json"}
    assert (await world.http.patch(f"{IMAGES}/{one}", content=body, headers=headers)).status_code == 422
    assert await listed(world, q="\\ud800") == [one]


async def test_a_search_finds_exactly_what_matches(images):
    dice = random.Random(1)

    def text(pieces, longest=4):
        return "".join(dice.choices(pieces, k=dice.randint(1, longest)))

    texts = {}
    for number in range(40):
        pieces = PIECES if number % 2 else [each for each in PIECES if each.isascii()]
        name = text(pieces)
        key = f"{text(pieces)}{number}"
        alt = text([*pieces, "\n", "\0"], 8)
        tags = tuple({folded(text(pieces, 2)) for _ in range(dice.randint(0, 3))})
        one = await added(images, filename=name, key=key, tags=tags, metadata={"other": text(pieces), "alt": alt})
        texts[one] = [searched_form(each) for each in (name, key, alt, *tags)]
    parts = [word for each in texts.values() for word in dice.choice(each).replace("\0", " ").split()]
    for q in [*PIECES, *parts, *(text(PIECES, 3) for _ in range(30))]:
        expected = [
            one for one, own in texts.items() if all(any(searched_form(w) in each for each in own) for w in q.split())
        ]
        page = await images.page(ListFilter(owner="alice", words=q.split(), oldest_first=True), before=None, limit=100)
        assert [each.id for each in page] == sorted(expected), q


@pytest.mark.parametrize(
    ("word", "hits"), [("EU", 0), ("😀", 0), ("see am see", 0), ("q", 5), ("weihnachtsmarkt", 5), ("am see", 5)]
)
async def test_a_rare_word_is_found_without_checking_every_image(images, monkeypatch, word, hits):
    monkeypatch.setattr(search_index, "SAMPLE", 6)
    monkeypatch.setattr(search_index, "LONGER", 2)
    for alt in ["Große Straße, See am Wald"] * 10 + ["Weihnachtsmarkt am See, Qualm"] * 5:
        await added(images, metadata={"alt": alt})
    ran = recorded(images)

    assert len(await images.page(ListFilter(words=[word]), before=None, limit=10)) == hits
    [exact_check] = [statement for statement, _ in ran if "json_type" in statement]
    assert re.search(r"images\.id (IN|= ANY)", exact_check)


FILTERS = [
    {},
    {"q": "RED a/"},
    {"name": "cat"},
    {"tag": "red"},
    {"tag": ["red", "pin"]},
    {"key_prefix": "a/"},
    {"key_prefix": "a", "tag": "red", "q": "cat"},
    {"sha256": "a" * 64},
    {"status": "completed"},
]


async def test_the_trash_is_listed_apart_with_every_filter(world):
    labels = {"tags": ("red", "pin"), "sha256": "a" * 64}
    ids = [await completed(world.images, key=f"a/{number}/x", **labels) for number in range(4)]
    bobs = await added(world.images, owner="bob", tags=("blue",))
    for one in (*ids[1:3], bobs):
        (await world.http.patch(f"{IMAGES}/{one}", json={"trashed": True}, headers=ADMIN)).raise_for_status()

    for filters in FILTERS:
        assert await listed(world, limit=1, **filters) == [ids[3], ids[0]], filters
        assert await listed(world, limit=1, trashed=True, **filters) == [ids[2], ids[1]], filters
    assert await listed(world, ADMIN, trashed=False) == [ids[3], ids[0]]
    assert await listed(world, ADMIN, trashed=True, order="oldest", limit=2) == [*ids[1:3], bobs]
    assert await listed(world, key="a/1/x") == []
    assert await listed(world, key="a/1/x", trashed=True) == [ids[1]]
    for filters in ({"q": "dog"}, {"tag": "blue"}, {"key_prefix": "b"}, {"key": "a/0/x"}, {"status": "failed"}):
        assert await listed(world, trashed=True, **filters) == [], filters
    for who in (ALICE, ADMIN):
        assert await listed(world, who, TAGS, limit=1) == [("pin", 2), ("red", 2)]
    folders = (await world.get("/api/v1/folders?key_prefix=a/")).json()["items"]
    assert [each["key_prefix"] for each in folders] == ["a/0/", "a/3/"]


async def test_former_key_finds_the_earlier_versions_of_one_key(world):
    async def earlier_versions(key, **fields):
        first = await completed(world.images, key=key, sha256="a" * 64, **fields)
        second, _ = [
            await completed(world.images, key=key, sha256=each * 64, asks_to_replace=True, **fields) for each in "bc"
        ]
        return [second, first]

    own = await earlier_versions("a/x", tags=("red",))
    bobs = await earlier_versions("a/x", owner="bob")
    await earlier_versions("a/x2", tags=("red",))

    for filters in ({}, {"limit": 1}, {"tag": "red"}, {"q": "red"}, {"status": "completed"}, {"only_earlier": True}):
        assert await listed(world, former_key="a/x", **filters) == own, filters
    assert await listed(world, ADMIN, former_key="a/x") == bobs + own
    assert await listed(world, ADMIN, former_key="a/x", owner="bob") == bobs
    await world.http.patch(f"/api/v1/images/{own[0]}", headers=ALICE, json={"trashed": True})
    assert (await listed(world, former_key="a/x", trashed=True), await listed(world, former_key="a/x")) == (
        own[:1],
        own[1:],
    )


async def test_a_key_prefix_finds_earlier_versions_by_their_former_key(world):
    earlier = {}
    for key in ("a/x", "b/x"):
        earlier[key] = await completed(world.images, key=key, tags=("red",), sha256="a" * 64)
        await completed(world.images, key=key, tags=("red",), sha256="b" * 64, asks_to_replace=True)

    for filters in ({}, {"tag": "red"}, {"q": "red"}, {"sha256": "a" * 64}, {"order": "taken"}):
        assert await listed(world, key_prefix="a/", only_earlier=True, **filters) == [earlier["a/x"]], filters
    assert earlier["a/x"] not in await listed(world, key_prefix="a/")


async def test_earlier_versions_can_be_left_out(world):
    old = await completed(world.images, key="a/x", tags=("a", "b", "pin", "red"), sha256="b" * 64)
    new = await completed(world.images, key="a/x", tags=("pin", "red"), sha256="a" * 64, asks_to_replace=True)
    without_key = await added(world.images, filename="dog", tags=("red",))

    assert await listed(world) == await listed(world, earlier=True) == [without_key, new, old]
    assert await listed(world, earlier=False, limit=1) == [without_key, new]
    assert await listed(world, only_earlier=True) == await listed(world, ADMIN, only_earlier=True, tag="red") == [old]
    for filters in FILTERS[1:]:
        assert set(await listed(world, earlier=False, **filters)) - {without_key} == {new}, filters
    assert await listed(world, path=TAGS) == [("a", 1), ("b", 1), ("pin", 2), ("red", 3)]
    for who, limit in product((ALICE, ADMIN), (1, 100)):
        assert await listed(world, who, TAGS, earlier=False, limit=limit) == [("pin", 1), ("red", 2)]

    (await world.http.patch(f"{IMAGES}/{old}", json={"trashed": True}, headers=ALICE)).raise_for_status()
    assert await listed(world, path=TAGS, earlier=False) == await listed(world, path=TAGS) == [("pin", 1), ("red", 2)]
    assert (await listed(world, trashed=True), await listed(world, trashed=True, earlier=False)) == ([old], [])
