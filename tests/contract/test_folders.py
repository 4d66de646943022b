"""Lists by the beginning of a key, by hash and in both orders, and folders, on every adapter and the fake."""

import random

import pytest

from common.adapters.sql.images.listing import folders
from common.domain.images.list_filter import ListFilter
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR, RESULT

# The last code points, the neighbours of the slash, what LIKE reads specially, and what locales sort differently.
NAMES = [
    "a",
    "a",
    "ab",
    "B",
    "",
    ".",
    "0",
    "%",
    "_",
    "\\",
    "'",
    " ",
    "é",
    "e\u0301",
    "\ud7ff",
    "\uffff",
    "😀",
    "\U0010ffff",
]
DEEP = "d/" * 9


@pytest.fixture
async def stored(images):
    """The images that aren't deleted, oldest first."""
    dice = random.Random(1)
    keys = {
        dice.choice(["", "a/", "a/", DEEP]) + "/".join(dice.choices(NAMES, k=dice.randint(1, 3))) for _ in range(50)
    }
    keys = [None, "/" * 512, "\U0010ffff" * 512, *sorted(keys - {""})]
    pairs = [(owner, key) for key in keys for owner in dice.choice([["alice"], ["bob"], ["alice", "bob"]])]
    dice.shuffle(pairs)
    found = []
    for owner, key in pairs:
        labels = {
            "key": key,
            "tags": tuple(dice.sample("xyz", dice.randint(0, 3))),
            "filename": dice.choice(["cat", "dog"]),
        }
        added = (await images.add(image(owner=owner, sha256=dice.choice("ab") * 64, **labels), HOUR)).image
        if dice.random() < 0.4:
            await images.complete(added.id, (await images.claim(added.id, HOUR)).fence, RESULT)
        if dice.random() < 0.15:
            await images.mark_deleted(added.id, None, HOUR)
        else:
            found.append(await images.get(added.id))
    return sorted(found, key=lambda each: each.id)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    """So that these few keys take every way through the SQL store."""
    monkeypatch.setattr(folders, "FEW_KEYS", 2)
    monkeypatch.setattr(folders, "NEXT_IMAGES", 6)


async def test_a_folder_follows_a_key_that_moves(images):
    async def listed(owner):
        page = await images.page(ListFilter(owner=owner, key_prefix="a/b/"), before=None, limit=9)
        return [each.id for each in page], await images.folders(owner=owner, key_prefix="a/", after=None, limit=9)

    old = (await images.add(image(key="a/b/c", sha256="a" * 64), HOUR)).image
    new = (await images.add(image(key="a/b/c", sha256="b" * 64), HOUR, asks_to_replace=True)).image
    assert await listed("alice") == await listed(None) == ([old.id], ["a/b/"])
    await images.complete(new.id, (await images.claim(new.id, HOUR)).fence, RESULT)
    assert await listed("alice") == await listed(None) == ([new.id], ["a/b/"])
    await images.mark_deleted(new.id, None, HOUR)
    assert await listed("alice") == await listed(None) == ([], [])


@pytest.mark.slow
async def test_pages_and_folders_have_exactly_what_matches(images, stored):
    dice = random.Random(2)
    keys = [each.key for each in stored if each.key]
    prefixes = [
        "a",
        "a/",
        "d",
        DEEP,
        DEEP + "a/",
        "%",
        "_",
        "A",
        "/" * 11,
        "/" * 511,
        "/" * 512,
        "\U0010ffff",
        "nothing/",
    ]
    prefixes += [key[: dice.randint(1, len(key))] for key in dice.choices(keys, k=25)]
    for prefix in [None] * 8 + prefixes:
        owner = dice.choice([None, "alice"])
        matching = [
            each for each in stored if owner in (None, each.owner) and (each.key or "").startswith(prefix or "")
        ]
        await check_folders(images, matching, owner, prefix or "")
        await check_pages(images, matching, owner=owner, key_prefix=prefix, oldest_first=dice.random() < 0.5)
        like = dice.choice(matching or stored)
        filters = {
            "status": like.status,
            "name": like.filename,
            "tags": like.tags,
            "key": like.key,
            "sha256": like.sha256,
        }
        some = dict(dice.sample(sorted(filters.items()), dice.randint(1, 2)))
        await check_pages(images, matching, owner=owner, key_prefix=prefix, oldest_first=dice.random() < 0.5, **some)


async def check_pages(images, matching, *, status=None, **query):
    expected = [
        each.id
        for each in (matching if query["oldest_first"] else reversed(matching))
        if status in (None, each.status)
        and query.get("name") in (None, each.filename)
        and query.get("key") in (None, each.key)
        and query.get("sha256") in (None, each.sha256)
        and set(query.get("tags", ())) <= set(each.tags)
    ]
    for start in {0, len(expected) // 2, len(expected)}:
        page = await images.page(
            ListFilter(status=status, **query), before=expected[start - 1] if start else None, limit=3
        )
        assert [each.id for each in page] == expected[start : start + 3], (status, query, start)


async def check_folders(images, matching, owner, prefix):
    rests = [each.key.removeprefix(prefix) for each in matching if each.key]
    expected = sorted({prefix + rest.split("/")[0] + "/" for rest in rests if "/" in rest})
    for start in {0, len(expected) // 2, len(expected)}:
        page = await images.folders(
            owner=owner, key_prefix=prefix, after=expected[start - 1] if start else None, limit=6
        )
        assert page == expected[start : start + 6], (owner, prefix, start)
    entries = sorted({*expected, *(prefix + rest for rest in rests if rest and "/" not in rest)})
    for start in {0, len(entries) // 2, len(entries)}:
        after = entries[start - 1] if start else None
        page = await images.folders(owner=owner, key_prefix=prefix, after=after, limit=6, with_keys=True)
        assert page == entries[start : start + 6], (owner, prefix, start)
