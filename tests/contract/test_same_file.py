"""Uploads of the file that an image key has already, with the same steps or others."""

import asyncio

import pytest

from common.domain.images.image import IdempotencyKey
from common.domain.images.rendition import AskedBy
from common.errors import KeyTaken
from tests.contract.keyed_images import COPY, KEY, LABELS, add, end, holder, new, on_postgres, replacing
from tests.support.rows.builders import rendition_of
from tests.support.rows.image_stores import HOUR

AREA = "redact:10x10+5+5"
FACES = "redact:faces"


async def named(images, names, **changes):
    return await add(images, "a", *names.values(), names=names, **changes)


@pytest.mark.parametrize(
    ("asked", "difference"),
    [
        ({"big": "resize:30"}, "big is resize:20, and you ask for resize:30"),
        ({"big": "resize:20", "other": "resize:10"}, "no rendition other"),
        ({"small": "resize:10", "big": "resize:20"}, "first rendition is resize:20, and yours is resize:10"),
        ({"small": "resize:10"}, "first rendition is resize:20"),
    ],
)
async def test_other_names_or_steps_need_replace(images, asked, difference):
    old = await named(images, {"big": "resize:20", "small": "resize:10"})
    with pytest.raises(KeyTaken, match=difference):
        await named(images, asked)
    assert (await named(images, asked, asks_to_replace=True)).replaces == old.id


@pytest.mark.parametrize("asked", [{}, {"big": "resize:20"}, {"big": "resize:20", "later": "flip"}])
@pytest.mark.parametrize("asks", [False, True], ids=["plain", "replacing"])
async def test_what_the_image_has_is_a_repeat(images, asked, asks):
    old = await named(images, {"big": "resize:20", "small": "resize:10"})
    await images.add_rendition(rendition_of(old, "flip", asked_by=AskedBy.NAME), "later", HOUR, 10)
    assert (await named(images, asked, asks_to_replace=asks)).id == old.id


async def test_default_steps_are_not_compared(images):
    old = await add(images, "a", AREA)
    assert (await images.add(new("a", "flip"), HOUR, has_default_steps=True)).image.id == old.id


async def test_a_new_version_of_the_same_file_keeps_all_labels(images):
    await add(images, "a", **LABELS)
    image = await replacing(images, "a", AREA)
    await end(images, image)
    found = await images.by_key("alice", KEY)
    assert (found.id, found.given_labels()) == (image.id, LABELS)


async def test_a_repeat_that_may_replace_applies_its_labels_once(images):
    old = await add(images, "a", **LABELS)
    key = IdempotencyKey(text="one", fingerprint="f")
    again = (await images.add(new("a", metadata={"by": "Ann"}), HOUR, key, asks_to_replace=True)).image
    assert again == await images.get(old.id)
    assert (again.given_labels(), again.version) == (LABELS | {"metadata": {"by": "Ann"}}, old.version + 1)
    assert (await replacing(images, "a", metadata={"by": "Ann"})).version == again.version

    await replacing(images, "a", metadata={"by": "Bo"})
    retried = await images.add(new("a", metadata={"by": "Ann"}), HOUR, key, asks_to_replace=True)
    assert retried.image.metadata == {"by": "Bo"}


@pytest.mark.parametrize(
    ("stored", "asked"),
    [
        ({"a": FACES}, {"a": "flip"}),
        ({"a": FACES}, {"a": AREA}),
        ({"a": AREA}, {"a": "redact:10x10+6+5"}),
        ({"a": f"resize:40|{AREA}"}, {"a": f"resize:80|{AREA}"}),
        ({"a": f"{FACES}|{AREA}"}, {"a": FACES}),
        ({"a": FACES}, {"b": "flip", "a": FACES}),
        ({"a": "flip", "b": FACES}, {"a": "mirror"}),
        ({"a": "flip", "b": FACES}, {"a": FACES, "b": "mirror"}),
        ({"a": "page:2|redact:10x10+9000+9000"}, {"a": "page:2"}),
        ({"a": "blur:30"}, {"a": "flip"}),
        ({"a": "blur:30"}, {"b": "blur:1"}),
        ({"a": "pixelate:8"}, {"a": "pixelate:8", "b": "flip"}),
        ({"a": "flip", "b": "blur:5"}, {"a": "flip", "b": "mirror"}),
    ],
)
async def test_a_replacement_may_not_drop_a_hiding_step(images, stored, asked):
    await named(images, stored)
    with pytest.raises(KeyTaken, match="would show"):
        await named(images, asked, asks_to_replace=True)


@pytest.mark.parametrize(
    ("stored", "asked"),
    [
        ({"a": FACES}, {"a": f"resize:40|{FACES}:pixelate"}),
        ({"a": AREA}, {"b": f"grayscale|{FACES}|{AREA}|resize:40"}),
        ({"a": AREA}, {"a": "redact:20x20+0+0:000000"}),
        ({"a": "flip", "b": FACES}, {"a": "mirror", "b": FACES}),
        ({"a": "blur:5"}, {"a": "blur:6|flip"}),
        ({"a": "flip", "b": "blur:5"}, {"a": "mirror"}),
    ],
)
async def test_a_replacement_may_hide_the_same_or_more(images, stored, asked):
    old = await named(images, stored)
    assert (await named(images, asked, asks_to_replace=True)).replaces == old.id


@pytest.mark.parametrize(("content", "copy"), [("a", None), ("b", None), ("b", COPY)], ids=["same", "other", "copy"])
async def test_a_redact_step_counts_while_its_version_waits(images, content, copy):
    await add(images, content, *([] if copy else ["flip"]), copy=copy)
    waiting = await replacing(images, "a", AREA)

    with pytest.raises(KeyTaken, match="would show"):
        await replacing(images, "a", "flip")
    assert (await replacing(images, "a")).id == waiting.id
    assert (await replacing(images, "a", AREA, tags=("new",))).id == waiting.id

    await end(images, waiting)
    found = await images.by_key("alice", KEY)
    assert (found.id, found.tags) == (waiting.id, ("new",))


async def test_a_version_that_has_failed_or_been_overtaken_does_not_count(images):
    await add(images, "a")
    overtaken = await replacing(images, "a", "flip")
    await asyncio.sleep(0.002)  # SQLite's clock counts milliseconds.
    latest = await replacing(images, "a", "mirror")
    await end(images, latest)
    await end(images, await replacing(images, "a", AREA), well=False)

    assert (await replacing(images, "a")).id == latest.id
    await end(images, overtaken)
    assert await holder(images) == latest.id


async def test_a_redact_step_that_is_added_meanwhile_keeps_the_key(images):
    old = await add(images, "a")
    waiting = await replacing(images, "a", "flip")
    await images.add_rendition(rendition_of(old, AREA, asked_by=AskedBy.NAME), "public", HOUR, 10)
    await end(images, waiting)
    assert await holder(images) == old.id


async def test_an_upload_that_waits_for_a_copys_key_is_compared_too(images):
    await add(images, "a", copy=COPY)
    await add(images, "b", "flip")
    with pytest.raises(KeyTaken, match="flip"):
        await add(images, "b", AREA)


@on_postgres
async def test_of_concurrent_uploads_with_other_steps_one_is_stored(images):
    sent = [new("a", f"resize:{width}") for width in range(10, 16)]
    ends = await asyncio.gather(*(images.add(each, HOUR) for each in sent), return_exceptions=True)
    assert sum(isinstance(each, KeyTaken) for each in ends) == len(sent) - 1


@on_postgres
async def test_the_redacted_one_of_concurrent_replacements_gets_the_key(images):
    for number in range(4):
        key = f"race/{number}"
        await images.add(new("a", key=key), HOUR)
        sent = [new("a", steps, key=key) for steps in (AREA, "flip", "mirror")]
        order = -1 if number % 2 else 1
        adding = [images.add(each, HOUR, asks_to_replace=True) for each in sent[::order]]
        ends = await asyncio.gather(*adding, return_exceptions=True)
        await asyncio.gather(*(end(images, each.image) for each in ends if not isinstance(each, KeyTaken)))
        assert (await images.by_key("alice", key)).id == sent[0].id
