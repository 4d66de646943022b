"""The lists that `import` reads, and the report that it writes."""

import csv
import io
import json
import random
import sys
from collections import Counter
from datetime import UTC, datetime

import pytest

from cli.messages import WrongUsage
from cli.moving.importing.entry import Entry
from cli.moving.importing.lists.cells import column_name
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.lists.url_lists import read_list
from cli.moving.importing.reporting.report import FileOutcome, ImportReport
from common.formats import Format

A = "https://shop.example/w_1,h_2/%C3%96l.jpg"
B = "https://shop.example/b.png?v=1;2"
ASSET = {"public_id": "Öl", "secure_url": B, "resource_type": "image", "type": "upload"}


@pytest.fixture
def read(tmp_path):
    def entries(content, encoding=None, **options):
        (tmp_path / "list").write_bytes(content if isinstance(content, bytes) else content.encode())
        return list(read_list(tmp_path / "list", ListOptions(encoding, **options)))

    return entries


@pytest.mark.slow
def test_a_table_means_the_same_however_it_is_saved(read):
    pick = random.Random(1).choice
    alt = 'Öl; 5", rund\nzwei'
    for _ in range(200):
        header = [pick([str.upper, str.title, " {} ".format])(name) for name in ("url", "key", "tags", "höhe")]
        title = pick([[], [["URLs", "", "", ""], []], [["Export, May; from https://shop.example"]], [["sep=;"]]])
        rows = [
            *title,
            header,
            [A, "007", pick(["a, b c", "a;b\xa0c;"]), alt],
            pick([[], [""] * 4, header]),
            [B, "", "", ""],
        ]
        text, order, margin = io.StringIO(), pick([1, -1]), pick([[], [""]])
        form = {
            "delimiter": pick(",;\t|"),
            "lineterminator": pick(["\n", "\r\n"]),
            "quoting": pick([csv.QUOTE_ALL, csv.QUOTE_MINIMAL]),
        }
        csv.writer(text, **form).writerows(margin + row[::order] + margin for row in rows)

        entries = read(text.getvalue().encode(pick(["utf-8", "utf-8-sig"])))

        assert entries == [Entry("007", A, "Öl.jpg", ("a", "b c"), {"höhe": alt}), Entry(B, B, "b.png")], (
            text.getvalue()
        )


@pytest.mark.parametrize("top", ["", "# May\n", "May\nURL\n"])
def test_urls_alone_keep_their_commas(read, top):
    assert [entry.address for entry in read(f'{top}{A} \r\r"{B}"')] == [A, B]


def test_a_key_from_a_url_is_short_and_has_no_password(read):
    first, *long = read(f"https://me:secret@shop.example/a\n{B}{'x' * 600}1\n{B}{'x' * 600}2")

    assert first.key == "https://shop.example/a"
    assert [(len(entry.key), entry.error) for entry in long] == [(400, "")] * 2


def test_a_key_spells_out_the_bytes_of_a_name_that_is_not_utf8(read):
    entries = read('url,key\n"https://shop.example/K%F6ln.jpg https://shop.example/K%E4ln.jpg",a')

    assert [entry.key for entry in entries] == [r"a/K\xf6ln.jpg", r"a/K\xe4ln.jpg"]


def test_bad_rows_name_their_line(read):
    errors = [entry.error for entry in read(f"url,key\n{B},a\n\n{B}3,a\n{A},b\ncat.jpg,c\n{B},a")]

    assert [error[:18] for error in errors] == [
        "",
        "line 4 has the key",
        "line 5 has more ce",
        "line 6: the url mu",
        "",
    ]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (f"Bild;sku\n{A};1", "no column is named url"),
        (f"Bild,sku\n{B},1", "no column is named url"),
        (f"url,Key,key\n{B},1,2", "two columns are named 'key'"),
        (f'url,key\n{B},"a\n{B},b', "line 2: a cell that begins with a quote"),
        (b"url,key\nx,\xd6l", "--encoding cp1252"),
        (f"url\n{B}".encode("utf-16-le"), "not text in UTF-8"),
        ('[{"public_id": "a"}]'.encode("utf-16-le"), "not text in UTF-8"),
        pytest.param(f"{B}\n".encode() * 200 + B.encode("utf-16-le"), "not text in UTF-8", id="appended"),
        (b"", "the file is empty"),
        (b"PK\x03\x04", "save the sheet as CSV"),
    ],
)
def test_an_invalid_list_is_refused_with_the_cause(read, content, cause):
    with pytest.raises(WrongUsage, match=cause):
        read(content)


@pytest.mark.parametrize(
    "form", ["{}, {}", "{},{}", "{}|{}", "{} ;\n{},", "{} {}", "['{}', '{}']", '["{}","{}"]', "{{{},{}}}"]
)
def test_each_url_of_a_cell_is_a_picture(read, form):
    urls = ["https://shop.example/a.jpg?v=1", "https://shop.example/b.jpg?v=1"]
    cell = form.format(*urls).replace('"', '""')

    assert [(each.key, each.address, each.tags) for each in read(f'url,tags\n"{cell}",a')] == [
        (url, url, ("a",)) for url in urls
    ]
    assert [each.key for each in read(f'url,key\n"{cell}",mug')] == ["mug/a.jpg", "mug/b.jpg"]


def test_a_url_may_contain_urls(read):
    urls = [f"https://cdn.example/w_1,h_2/{A}", f"https://cdn.example/?layers={A},{B}", "https://shop.example/a, b.jpg"]

    assert [(each.address, each.error) for each in read("\n".join(["url", *urls]))] == [(url, "") for url in urls]
    assert [(each.address, bool(each.warning)) for each in read(f"url\n{', '.join(urls)}")] == [
        (u, "layers" in u) for u in urls
    ]


def test_only_a_row_without_any_picture_is_skipped(read):
    _, empty, shifted, hidden = read(f'url,key,alt\n{B},a\n,b,text\n,c,{B}\n"{B}, c.jpg",d')

    assert (empty.address, empty.error) == ("", "")
    assert "line 4 has a picture only in the column 'alt'" in shifted.error
    assert "line 5 has several pictures" in hidden.error


def test_tags_may_be_a_list_in_brackets(read):
    def entry(cell):
        return read('url,tags\n{},"{}"'.format(B, cell.replace('"', '""')))[0]

    for cell in (
        "['a', 'b c']",
        '["a","b\\u0020c"]',
        '{a,"b c"}',
        "[a, b c]",
        "('a', 'b\\xa0c',)",
        "['a' 'b c']",
        "[u'a', u'b c']",
    ):
        assert entry(cell).tags == ("a", "b c"), cell
    for cell, tags in {
        "[]": (),
        "{}": (),
        '["men\'s, 5"]': ("men's, 5",),
        "[a]": ("[a]",),
        "[a], [b]": ("[a]", "[b]"),
    }.items():
        assert (entry(cell).tags, entry(cell).error) == (tags, ""), cell
    for cell in ("['a', 'b", '[{"name": "a"}]', '{"a": 1}', '["\\ud800"]'):
        assert "line 2: write the tags" in entry(cell).error, cell


@pytest.mark.slow
def test_any_cell_gives_a_picture_or_an_error(read):
    chance = random.Random(1)
    for _ in range(300):
        url, tags = ("".join(chance.choices([*"[]{}',;| \\u?", '""', A], k=5)) for _ in range(2))
        entries = read(f'url,tags\n{B},\n"{url}","{tags}"')
        assert A not in url or any(each.error or A in each.address for each in entries), url


@pytest.mark.slow
def test_the_work_grows_with_the_columns_not_with_their_square(read, monkeypatch):
    class Name(str):
        __hash__ = str.__hash__

        def __eq__(self, other):
            return str.__eq__(self, other)

    def calls(size):
        made = Counter()
        sys.setprofile(lambda _, event, __: made.update([event]))
        try:
            read(",".join(["url", *map(str, range(size))]) + "".join(f"\n{B}{row}" for row in range(size)))
        finally:
            sys.setprofile(None)
        return made["call"]

    monkeypatch.setattr("cli.moving.importing.lists.headers.column_name", lambda cell: Name(column_name(cell)))
    assert calls(400) < 5 * calls(100)


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-le"])
def test_another_encoding_can_be_named(read, encoding):
    assert read(f"url,key\n{B},Öl".encode(encoding), encoding)[0].key == "Öl"


@pytest.mark.parametrize("named", [None, "cp1252", "utf-16", "utf-8"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("text", [f"key\turl\r\nÖl\t{B}\r\n", json.dumps([ASSET], ensure_ascii=False)])
def test_a_byte_order_mark_decides_the_encoding(read, text, encoding, named):
    marked = read(f"\ufeff{text}".encode(encoding), named)

    assert [(each.key, each.address) for each in marked] == [("Öl", B)]


@pytest.mark.parametrize("delimiter", ",;\t")
def test_no_cell_of_the_report_becomes_a_formula(delimiter):
    file = io.StringIO(newline="")
    chance = random.Random(1)
    report = ImportReport(file, 0)
    for _ in range(2000):
        key, error = ("".join(chance.choices('=+-@a ,;"\t\r\n', k=6)) for _ in range(2))
        report.note(FileOutcome("failed", key, error=error))

    file.seek(0)
    assert {cell.strip()[:1] for row in csv.reader(file, delimiter=delimiter) for cell in row} & set("=+-@'") == {"'"}


def test_the_report_has_no_control_characters(capsys):
    file = io.StringIO(newline="")

    ImportReport(file, 0).note(FileOutcome("failed", "a\x1b[2J\x9b\n\x00\xa0\u200d.jpg", error="b\x07\r"))

    assert file.getvalue().split("\r\n")[1] == "a\\x1b[2J\\x9b\\x0a\\x00\xa0\u200d.jpg,,,b\\x07\\x0d"
    assert capsys.readouterr().err.removesuffix("\n").isprintable()


@pytest.mark.parametrize("blank", "\t\r\n")
def test_blanks_in_the_report_are_not_searched_from_each_one(blank):
    file = io.StringIO(newline="")

    ImportReport(file, 0).note(FileOutcome("imported", ";" + blank * 20_000 + ";=1"))
    ImportReport(file, 0).note(FileOutcome("imported", blank * 20_000 + "=1"))

    # Each search that reaches a formula leaves a mark.
    assert file.getvalue().count("'") == 1


@pytest.mark.slow
@pytest.mark.parametrize("row", ["https://a.example/a.jpg,{}", 'https://a.example/a.jpg,"{}"', ",{}"])
def test_a_very_long_cell_is_refused_by_its_limit(tmp_path, row):
    (tmp_path / "list").write_text("url,note\n" + row.format("x" * 4_000_001))

    with pytest.raises(WrongUsage, match="line 2: a cell may have 4,000,000 characters; shorten it"):
        list(read_list(tmp_path / "list", ListOptions()))


def test_an_open_quote_after_long_rows_is_not_taken_for_a_long_cell(tmp_path):
    long_row = f"https://a.example/a.jpg,{'x' * 2_100_000}\n"
    (tmp_path / "list").write_text(f'url,note\n{long_row * 2}https://a.example/b.jpg,"open\n')

    with pytest.raises(WrongUsage, match="line 4: a cell that begins with a quote must end with one"):
        list(read_list(tmp_path / "list", ListOptions()))


@pytest.mark.parametrize(
    ("used", "other", "url"),
    [("images", "hauptbild", B), ("images", "hero_image", f"{B[:21]}7"), ("url", "photo 2", B)],
)
def test_a_picture_in_an_unused_column_is_named(read, used, other, url):
    table = f'sku,{used},{other},page\nmug,"{A}",{url},https://shop.example/mug'

    taken, left = read(table)

    assert (taken.address, taken.error) == (A, "")
    assert (left.key, left.is_skipped) == (url, True)
    assert f"line 2 also has a picture in the column {other!r}" in left.error
    assert [entry.address for entry in read(table, url_columns=[used, other])] == [A, url]
    assert [entry.address for entry in read(table, url_columns=[used])] == [A]


@pytest.mark.parametrize("column", ["Photos", "Attachments"])
@pytest.mark.parametrize("form", ["{} ({})", "[{}]({})", "![{}]({})"])
@pytest.mark.parametrize("separator", [",", ", ", "\n"])
def test_files_may_have_a_name_before_their_url(read, column, form, separator):
    files = {"front, new (1).jpg": "https://shop.example/a1/Xk3f", "side.jpg": A, "top.jpg": f"{B}(2)"}
    cell = separator.join(form.format(*file) for file in files.items())
    table = f'Name,{column}\nMug,"{cell}"\nCup,{form.format("cup.jpg", B)}'

    assert [(entry.filename, entry.address) for entry in read(table)] == [*files.items(), ("cup.jpg", B)]
    assert [entry.key for entry in read(table, key_column="Name")] == [*(f"Mug/{name}" for name in files), "Cup"]


@pytest.mark.parametrize("cell", [f"a.jpg ({B}), b.jpg", f"a.jpg ({B}", f"a.jpg ({B}), {A}, c.jpg ({B})"])
def test_named_files_that_cannot_all_be_read_fail(read, cell):
    assert read(f'Name,Photos\nMug,"{cell}"')[0].error


def test_the_report_names_what_has_no_picture(read, capsys):
    file = io.StringIO(newline="")
    report = ImportReport(file, 0)
    _, row = read(f"url,alt\n{B},a\n,b")

    report.note(FileOutcome("without a picture", "notes.txt"))
    report.note(FileOutcome("without a picture", "a.pdf", skipped_format=Format.PDF))
    report.note(FileOutcome("without a picture", row.key, error=row.warning))

    assert file.getvalue().splitlines()[1:] == [
        "notes.txt,,,skipped: it is not a picture",
        "a.pdf,,,skipped: it is not a picture (--pdf would send 1 PDF)",
        ",,,skipped: line 3 has no picture",
    ]
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("header", "row", "options"),
    [
        ("url,public_from,public_until", B, {}),
        ("photo,Public From,public-until", B, {}),
        ("url,publicFrom,PUBLIC.UNTIL", B, {}),
        ("Handle,Image Src,public_from,public_until", f"mug,{B}", {}),
        (
            "public_id,secure_url,url,resource_type,type,public_from,public_until",
            f"mug,{B},{B},image,upload",
            {"cloudinary": True},
        ),
    ],
)
def test_a_list_sets_the_window(read, header, row, options):
    [entry] = read(f"{header}\n{row},2030-01-01T01:00:00+01:00,2031-01-01T00:00:00Z\n", **options)

    assert entry.window == (datetime(2030, 1, 1, tzinfo=UTC), datetime(2031, 1, 1, tzinfo=UTC))
    assert not entry.error
    assert not any("public" in name for name in entry.metadata)


@pytest.mark.parametrize(
    "name",
    [
        "Private",
        "isPrivate",
        "hold",
        "On hold",
        "redact",
        "Embargo until",
        "Public from (UTC)",
        "publicTo",
        "public_form",
        "publish_at",
        "Unpublish on",
        "visibleUntil",
        "expires",
        "processing",
    ],
)
@pytest.mark.parametrize(("header", "row"), [("url", B), ("Handle,Image Src", f"mug,{B}")])
def test_a_protection_that_a_list_cannot_set_refuses_it(read, header, row, name):
    with pytest.raises(WrongUsage, match=r"seems meant to protect.*rename"):
        read(f"{header},{name}\n{row},yes\n")


def test_names_that_only_resemble_a_protection_are_metadata(read):
    [entry] = read(f"url,Copyright holder,Private note,Redaction team,Published at\n{B},a,b,c,d\n")

    assert len(entry.metadata) == 4


@pytest.mark.parametrize("cells", ["2030-01-01T18:00:00,", ",soon", "2031-01-01T00:00:00Z,2030-01-01T00:00:00Z"])
def test_a_row_with_a_bad_window_fails(read, cells):
    [entry] = read(f"url,public_from,public_until\n{B},{cells}\n")

    assert entry.error.startswith("line 2: ")
    assert "public_" in entry.error


def test_a_picture_that_two_rows_give_other_windows_is_reported(read):
    entries = read(f"photo,public_from\n{B},\n{B},2030-01-01T00:00:00Z\n")

    assert entries
    assert all("window" in entry.error for entry in entries)


def test_all_pictures_of_a_shopify_product_get_its_window(read):
    entries = read(f'Handle,Image Src,public_from\nmug,{B},2030-01-01T00:00:00Z\nmug,"{A}",\n')

    assert [entry.window.public_from for entry in entries] == [datetime(2030, 1, 1, tzinfo=UTC)] * 2
