"""The limits of tags, metadata and keys.

tests/contract/test_labels.py has what is done with them.
"""

import json
import unicodedata
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cli.moving.importing.lists.cells import LONGEST_COMPOSED
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.lists.url_lists import read_list
from common.domain.images.label_checks import checked_tags
from common.domain.images.labels import merged
from tests.support.api.gateway import ALICE, slug

NOT_METADATA = ["[]", "null", "{", '{"a":NaN}', '{"a":1e999}', r'{"a":"\ud800"}', "[" * 5000, '{"a":[[[[[[[[]]]]]]]]}']


async def test_an_upload_at_every_limit(world):
    tags = [f"{number:ü>64}" for number in range(20)]
    for metadata in ({"a": "ü" * 2044}, {"a": [[[[[[[1]]]]]]]}):
        found = (await world.upload(tag=[*tags, tags[0]], metadata=json.dumps(metadata), key="")).json()
        assert (found["tags"], found["metadata"], found["key"]) == (tags, metadata, None)
    assert (await world.upload(key="😀" * 512, metadata="")).json()["key"] == "😀" * 512


@pytest.mark.parametrize(
    ("field", "values"),
    [
        ("tag", [" ", "x" * 65, "a\0", list("abcdefghijklmnopqrstu")]),
        ("key", ["x" * 513, "a\0", ["a", "b"]]),
        ("metadata", [*NOT_METADATA, json.dumps({"a": "x" * 4089})]),
    ],
)
async def test_an_upload_beyond_a_limit(world, field, values):
    for value in values:
        response = await world.upload(**{field: value})
        assert (response.status_code, response.json()["errors"][0]["field"]) == (422, field)
    assert not world.blobs.objects


async def test_long_text_is_refused_before_it_is_normalized(world):
    one = await world.uploaded()
    marks = "a" + "\u0301\u0323" * 600
    with patch.object(unicodedata, "normalize", wraps=unicodedata.normalize) as normalize:
        responses = [
            *[await world.upload(**{field: marks}) for field in ("tag", "key")],
            *[await world.get(f"/api/v1/images?{field}={marks}") for field in ("tag", "key", "name")],
            await world.http.patch(f"/api/v1/images/{one}", json={"tags": [marks]}, headers=ALICE),
            await world.http.post("/api/v1/tickets", json={"tags": [marks]}, headers=ALICE),
        ]
        assert {slug(response) for response in responses} == {(422, "validation")}
        assert sum(len(call.args[1]) for call in normalize.call_args_list) == 0


def test_long_cells_of_a_list_are_not_normalized(tmp_path):
    marks = "a" + "\u0301\u0323" * (LONGEST_COMPOSED // 2)
    (tmp_path / "list").write_text(
        f"url,key,tags,{marks}\nhttp://localhost/a.jpg,{marks},{marks},{marks}\n", encoding="utf-8"
    )
    with patch.object(unicodedata, "normalize", wraps=unicodedata.normalize) as normalize:
        assert len(list(read_list(tmp_path / "list", ListOptions()))) == 1
        assert sum(len(call.args[1]) for call in normalize.call_args_list) < len(marks)


def test_a_tag_is_measured_after_it_is_trimmed_and_composed():
    assert checked_tags([" " * 300 + unicodedata.normalize("NFD", "ᾂ" * 64)]) == ("ᾂ" * 64,)


async def test_wrong_filters_and_changes(world):
    one = await world.uploaded(tag="a")
    _ = await world.uploaded(tag="a")
    cursor = (await world.get("/api/v1/images?tag=a&limit=1")).json()["next_cursor"]
    for query in (
        "images?tag=%00",
        "images?key=%00",
        "images?key=",
        "images?key=a&key=b",
        f"images?name=a&cursor={cursor}",
        "tags?cursor=x",
    ):
        assert slug(await world.get(f"/api/v1/{query}")) == (422, "validation")
    for body in ({"owner": "k"}, {"key": 1}, {"tags": "a"}, {"filename": ""}, {"filename": None}, {"metadata": []}):
        assert slug(await world.http.patch(f"/api/v1/images/{one}", json=body, headers=ALICE)) == (422, "validation")


@settings(derandomize=True, deadline=None)
@given(st.lists(st.text("aAİıẞΣςJÅü\u0308\u030c\u0345\u212b", min_size=1, max_size=8), max_size=5))
def test_a_kept_tag_finds_itself(tags):
    assert checked_tags(checked_tags(tags)) == checked_tags(tags)


def test_merging_follows_rfc_7396():
    target = {"kept": None, "list": [1, 2], "text": "x", "gone": 1}
    patch = {"list": [None], "text": {"a": {"b": None}}, "gone": None, "absent": None}
    assert merged(target, patch) == {"kept": None, "list": [None], "text": {"a": {}}}
