"""Lists that weren't written for `import`: the product exports of shops, and tables with other names."""

import csv
import random

import pytest

from cli.messages import WrongUsage
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.lists.url_lists import read_list

CDN = "https://cdn.example/s/files/1"
UPLOADS = "https://shop.example/wp-content/uploads"
SHOPIFY = (
    "Handle,Title,Body (HTML),Tags,Variant SKU,Image Src,Image Position,Image Alt Text,Variant Image",
    "URL handle,Title,Description,Tags,SKU,Product image URL,Image position,Image alt text,Variant image URL",
)


@pytest.fixture
def read(tmp_path):
    def entries(header, rows, **options):
        with (tmp_path / "list").open("w", encoding="utf-8-sig", newline="") as file:
            csv.writer(file).writerows([header.split(","), *rows])
        found = list(read_list(tmp_path / "list", ListOptions(**options)))
        assert not any(entry.error and not entry.is_skipped for entry in found)
        return found

    return entries


@pytest.mark.parametrize("header", SHOPIFY)
def test_shopify(read, header):
    front, back, blue = (f"{CDN}/{name}.jpg?v=17" for name in ("front", "back", "blue"))
    rows = [
        ["mug", "Mug", "<p>\nURL\n" + "long " * 30_000, "red, a|b", "M-1", front, "1", "Front", back],
        ["mug", "", "", "", "M-2", back, "2", "Back", blue],
        ["mug", "", "", "", "M-3", "", "", "", blue],
        ["mug", "", "", "", "M-4", "", "", "", ""],
        ["cap", "Cap", "", "", "C-1", front, "1", "", ""],
    ]
    mug = {"handle": "mug", "title": "Mug"}
    tags = ("red", "a|b")

    assert [(entry.key, entry.address, entry.tags, entry.metadata) for entry in read(header, rows)] == [
        ("mug/front.jpg", front, tags, mug | {"position": "1", "alt": "Front"}),
        ("mug/back.jpg", back, tags, mug | {"position": "2", "alt": "Back"}),
        ("mug/blue.jpg", blue, tags, mug),
        ("mug", "", (), {}),
        ("cap/front.jpg", front, (), {"handle": "cap", "title": "Cap", "position": "1"}),
    ]


def test_a_handle_is_one_product_however_its_accents_are_written(read):
    rows = [["\u00f6l", "red", f"{CDN}/a.jpg"], ["o\u0308l", "", f"{CDN}/b.jpg"]]

    assert [(each.key, each.tags) for each in read("Handle,Tags,Image Src", rows)] == [
        (f"öl/{n}.jpg", ("red",)) for n in "ab"
    ]


def test_woocommerce(read):
    old = f"{UPLOADS}/2020/01/a.jpg"
    new = f"{UPLOADS}/2021/02/a.jpg"
    other = "https://cdn.example/w_1,h_2/b.jpg"
    rows = [
        ["7", "variable", "mug", "'-20% mug", "1", "long " * 2000, r"red, 0\,5 l", f"{old}, {new}", "", ""],
        ["8", "variation", "mug-red", "Red mug", "1", "", "", new, "mug", ""],
        ["9", "variable", "", "Cap", "1", "", "", other.replace(",", r"\,"), "", ""],
        ["10", "variation", "", "Red cap", "1", "", "", old, "id:9", ""],
        ["11", "simple", "poster", "Poster", "1", "", "", "", "", old],
    ]

    entries = read("ID,Type,SKU,Name,Published,Description,Tags,Images,Parent,Download 1 URL", rows)

    assert [(entry.key, entry.address) for entry in entries] == [
        ("mug/2020/01/a.jpg", old),
        ("mug/2021/02/a.jpg", new),
        ("id:9/b.jpg", other),
        ("id:9/2020/01/a.jpg", old),
        ("poster", ""),
    ]
    assert (entries[1].tags, entries[1].metadata) == (("red", "0,5 l"), {"id": "7", "sku": "mug", "name": "-20% mug"})


def test_a_woocommerce_export_with_few_columns_has_the_same_keys(read):
    picture = "http://localhost/wp-content/uploads/2026/05/b.jpg"
    rows = [["1", "variable", "tee", picture, ""], ["2", "variation", "tee-red", picture, "tee"]]

    assert [entry.key for entry in read("ID,Type,SKU,Images,Parent", rows)] == ["tee/2026/05/b.jpg"]


def test_keys_are_distinct_and_the_same_in_any_order(read):
    urls = [
        f"{CDN}/{name}" for name in ("a.jpg", "1/b.jpg", "2/b.jpg", "c?id=1", "c?id=2", "d" * 600, "d" * 601, "%1b")
    ]
    chance = random.Random(1)
    results = []
    for _ in range(10):
        chance.shuffle(urls)
        rows = [["mug", ", ".join(urls[:3])], *(["mug", url] for url in urls[3:]), ["cap", urls[0]]]
        keys = {entry.address: entry.key for entry in read("Nr,Bild", rows, url_columns=["bild"], key_column="NR")[:-1]}
        results.append(keys)

    assert results == [keys] * 10
    assert len({key for key in keys.values() if len(key) <= 400 and key.isprintable()}) == len(urls)


def test_usual_names_count_only_without_a_column_named_url(read):
    row = ["mug", f"{CDN}/a.jpg", f"{CDN}/b.jpg"]

    assert [entry.key for entry in read("sku,image_url,Image 2", [row])] == ["mug/a.jpg", "mug/b.jpg"]
    taken, left = read("sku,image,url", [row])
    assert (taken.key, taken.metadata) == (row[2], {"sku": "mug", "image": row[1]})
    assert (left.key, left.is_skipped) == (row[1], True)
    assert [entry.key for entry in read("sku,image,url", [row], key_column="sku") if entry.address] == ["mug"]


def test_labels_that_do_not_fit_are_left_out_with_a_warning(read):
    (entry,) = read("image,tags,text,alt", [[f"{CDN}/a.jpg", f"a, {'x' * 65}, A, b, c", "x" * 4090, "Mug"]], max_tags=2)

    assert (entry.tags, entry.metadata) == (("a", "b"), {"alt": "Mug"})
    assert "the tag 'c', the column 'text'" in entry.warning


def test_a_wrong_column_is_refused(read):
    for options, cause in (
        ({"url_columns": ["foto"]}, "--url-column: no column is named 'foto'.*sku,image,bild"),
        ({"key_column": "nr"}, "--key-column: no column is named 'nr'; the list has 'sku', 'image', 'bild'"),
        ({}, "no row has a URL"),
    ):
        with pytest.raises(WrongUsage, match=cause):
            read("sku,image,bild", [["mug", "", f"{CDN}/1"]], **options)


@pytest.mark.parametrize("main", ["base_image", "Featured Image", "primary-photo", "cover_image_url"])
def test_the_main_picture_comes_from_its_own_column(read, main):
    front, side, top = (f"{CDN}/{name}.jpg" for name in ("front", "side", "top"))

    entries = read(f"sku,{main},small_image,additional_images", [["mug", front, front, f"{side},{top}"]])

    assert [entry.key for entry in entries] == ["mug/front.jpg", "mug/side.jpg", "mug/top.jpg"]
