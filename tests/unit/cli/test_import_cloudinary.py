"""Cloudinary's exports as lists for `import`."""

import csv
import io
import json
import random
from datetime import UTC, datetime

import pytest

from cli.messages import WrongUsage
from cli.moving.importing.entry import Entry
from cli.moving.importing.lists import cloudinary
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.lists.url_lists import read_list
from common.domain.images.label_checks import checked_metadata, checked_tags

FILES = "http://127.0.0.1:1/demo/image/upload/v17"
ANONYMOUS = {"access_type": "anonymous"}
TOKEN = {"access_type": "token"}


def asset(public_id="chairs/red", **fields):
    url = f"{FILES}/{public_id}.jpg"
    usual = {
        "resource_type": "image",
        "type": "upload",
        "access_mode": "public",
        "access_control": None,
        "status": "active",
    }
    return (
        {"public_id": public_id, "format": "jpg", "version": 17, "url": url + "?plain", "secure_url": url}
        | usual
        | fields
    )


def pages(assets):
    assets = [each | {"context": {"custom": each["context"]}} if "context" in each else each for each in assets]
    return json.dumps({"resources": assets[:1], "next_cursor": "a"}) + json.dumps({"resources": assets[1:]}, indent=2)


def table(assets):
    """`cld` writes the columns in any order, and lists as Python prints them."""
    text = io.StringIO()
    rows = csv.DictWriter(text, sorted({name for each in assets for name in each}))
    rows.writeheader()
    rows.writerows(assets)
    return text.getvalue()


every_form = pytest.mark.parametrize("form", [pages, json.dumps, table])


@pytest.fixture
def read(tmp_path):
    def entries(text, encoding="utf-8", **options):
        (tmp_path / "export").write_text(text, encoding, newline="")
        return list(read_list(tmp_path / "export", ListOptions(**{"cloudinary": text[0] not in "[{"} | options)))

    return entries


@every_form
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_picture_has_its_public_id_tags_and_context(read, form, encoding):
    context = {"alt": 'Öl, "red"\n', "caption": "It's new", "custom": "yes"}
    assets = [asset(tags=["Sale", "kid's; room"], context=context), asset("a,b.v2", tags=[]), asset("a,b.v2", tags=[])]

    assert read(form(assets), encoding) == [
        Entry("chairs/red", f"{FILES}/chairs/red.jpg", "red.jpg", ("Sale", "kid's; room"), context, version="17"),
        Entry("a,b.v2", f"{FILES}/a,b.v2.jpg", "a,b.v2.jpg", version="17"),
    ]


@every_form
def test_null_is_left_out_and_other_values_are_written_as_in_json(read, form):
    tags = ["a"] if form is table else ["a", None]
    (entry,) = read(form([asset(tags=tags, context={"alt": None, "new": True, "size": 0, "sides": ["ü", None]})]))

    assert (entry.tags, entry.metadata) == (("a",), {"new": "true", "size": "0", "sides": '["ü", null]'})


@every_form
@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"resource_type": "video"}, "video"),
        ({"resource_type": "raw"}, "raw"),
        ({"type": "private"}, "private"),
        ({"type": "authenticated"}, "authenticated"),
        ({"type": "fetch"}, "fetch"),
        ({"access_mode": "authenticated"}, "access_mode"),
        ({"moderation_status": "pending"}, "pending"),
        ({"moderation_status": "rejected"}, "rejected"),
        ({"moderation": [{"status": "approved"}, {"status": "queued"}]}, "moderation"),
        ({"moderation": "[{unreadable"}, "moderation"),
        ({"status": "deleted"}, "deleted"),
        ({"placeholder": True}, "deleted"),
    ],
)
def test_only_public_pictures_are_taken(read, form, fields, reason):
    public = asset(
        moderation_status="approved", moderation=[{"status": "approved"}], access_control=[], placeholder=False
    )

    skipped, taken = read(form([asset(**fields), public]))

    assert (skipped.key, skipped.address, skipped.is_skipped) == ("chairs/red", "", True)
    assert reason in skipped.error
    assert (taken.key, taken.error) == ("chairs/red", "")


@every_form
@pytest.mark.parametrize(
    ("edges", "window"),
    [
        ({}, (None, None)),
        ({"start": "2090-01-01T01:00:00+01:00", "end": None}, (datetime(2090, 1, 1, tzinfo=UTC), None)),
        ({"end": "2020-01-01T00:00:00Z"}, (None, datetime(2020, 1, 1, tzinfo=UTC))),
    ],
)
def test_a_single_anonymous_rule_is_a_window(read, form, edges, window):
    [entry] = read(form([asset(access_control=[ANONYMOUS | edges])]))

    # False would overrule PRIVATE_UPLOADS, and an image that is private already.
    assert (entry.error, entry.window, entry.private) == ("", window, None)


@every_form
@pytest.mark.parametrize(
    "rules",
    [
        [TOKEN],
        [ANONYMOUS, TOKEN],
        [ANONYMOUS, ANONYMOUS],
        [{"access_type": "other"}],
        [ANONYMOUS | {"until": "2090-01-01T00:00:00Z"}],
        [ANONYMOUS | {"end": "2090-01-01"}],
        [ANONYMOUS | {"start": "2091-01-01T00:00Z", "end": "2090-01-01T00:00Z"}],
        "[{unreadable",
    ],
)
def test_any_other_access_control_makes_a_private_image(read, form, rules):
    [entry] = read(form([asset(access_control=rules)]))

    assert (entry.error, entry.has_file, entry.private) == ("", True, True)


@every_form
def test_an_asset_that_is_listed_as_public_and_as_private_fails(read, form):
    entries = read(form([asset(), asset(access_control=[TOKEN])]))

    assert ["make them the same" in entry.error for entry in entries] == [True, True]


@every_form
def test_an_added_window_holds_unless_access_control_has_another(read, form):
    added = {"publicFrom": "2090-01-01T00:00:00Z"}
    ending = [ANONYMOUS | {"end": "2091-01-01T00:00:00Z"}]

    alone, both = read(form([asset("a", **added), asset("b", access_control=ending, **added)]))

    assert (alone.error, alone.window.public_from) == ("", datetime(2090, 1, 1, tzinfo=UTC))
    assert "different windows" in both.error


@every_form
def test_an_added_protection_that_cannot_hold_refuses_the_export(read, form):
    with pytest.raises(WrongUsage, match="seems meant to protect"):
        read(form([asset(isPrivate=True)]))


@every_form
@pytest.mark.parametrize("name", cloudinary.REQUIRED_FIELDS)
def test_an_asset_without_a_needed_field_fails(read, form, name):
    [entry] = read(form([asset() | {name: None}]))

    assert (entry.address, entry.is_skipped) == ("", False)
    assert f"has no {name} " in entry.error


@every_form
def test_too_many_labels_cost_no_picture(read, form):
    [entry] = read(
        form([asset(tags=["x" * 65, "a", "A", "b", "c"], context={"alt": "Red", "story": "x" * 5000})]), max_tags=2
    )

    assert (entry.error, entry.tags, entry.metadata) == ("", ("a", "b"), {"alt": "Red"})
    assert "the tag 'c', the context 'story'" in entry.warning


def test_a_missing_page_is_an_error(read):
    picture, rest = read(json.dumps({"resources": [asset()], "next_cursor": "a"}))

    assert (picture.error, rest.is_skipped) == ("", False)
    assert "pictures are missing" in rest.error


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (pages([asset()])[:-5], "damaged or incomplete"),
        ('{"resources": ' + "[" * 100_000, "damaged or incomplete"),
        (pages([asset()]) + '{"error": {"message": "Rate Limit Exceeded"}}', "asset 2 is an error"),
        (pages([asset()]) + " " * 200_000, "export it in parts"),
    ],
    ids=["cut", "deep", "refused", "long"],
)
def test_an_unreadable_export_is_refused(read, monkeypatch, text, message):
    monkeypatch.setattr(cloudinary, "LONGEST_JSON", 200_000)
    with pytest.raises(WrongUsage, match=message):
        read(text)


@pytest.mark.parametrize("options", [{}, {"key_column": "public_id"}])
@pytest.mark.parametrize("left_out", ["", "resource_type", "secure_url"])
def test_without_the_option_a_table_is_refused(read, options, left_out):
    private = {name: value for name, value in asset(type="private").items() if name != left_out}

    with pytest.raises(WrongUsage, match="add --cloudinary"):
        read(table([private]), cloudinary=False, **options)


def test_the_option_needs_cloudinarys_columns(read):
    with pytest.raises(WrongUsage, match="needs the columns public_id, secure_url"):
        read(f"url,publicId\n{FILES}/a.jpg,a")
    with pytest.raises(WrongUsage, match="not for Cloudinary's export"):
        read(table([asset()]), key_column="version")


@every_form
def test_any_labels_give_a_picture_that_the_service_takes(read, form):
    chance = random.Random(1)

    def value(depth=0):
        text = "".join(chance.choices("aÖ'\"\\[]{},: \n", k=chance.choice([0, 1, 5, 70])))
        others = (
            [None, 1.5, True, text] if depth else [text, [value(1), "\ud800"], {text: value(1), "\ud800": "\ud800"}]
        )
        return chance.choice(others)

    entries = read(form([asset(str(number), tags=value(), context=value()) for number in range(300)]))

    assert [(entry.key, entry.error) for entry in entries] == [(str(number), "") for number in range(300)]
    for entry in entries:
        checked_tags(entry.tags)
        checked_metadata(entry.metadata)
