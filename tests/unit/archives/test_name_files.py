"""The names of an archive's entries are safe to unpack on any system."""

import random
import re
import unicodedata

import pytest

from gateway.archives.name_files import ArchiveNames, common_folder

JPEG = "image/jpeg"


@pytest.mark.parametrize(
    ("folder", "filename", "expected"),
    [
        ("a/b/", "Poster", "a/b/Poster.jpg"),
        ("", "Käfer 🐞.png", "Käfer 🐞.jpg"),
        ("/../../etc/", "x.jpg", "_/_/etc/x.jpg"),
        ("C:\\Windows/", "a:b?.jpg", "C__Windows/a_b_.jpg"),
        ("nul/end. /", "COM1.old.jpg", "_nul/end/_COM1.old.jpg"),
        ("", "é" * 255, "é" * 118 + ".jpg"),
    ],
)
def test_a_name_is_the_tiles_made_safe(folder, filename, expected):
    assert ArchiveNames().add(folder, filename, JPEG) == expected


def test_names_differ_also_on_a_disk_that_ignores_case():
    names = ArchiveNames()
    given = [
        ("", "a.jpg"),
        ("", "A.JPG"),
        ("", "a (2).jpg"),
        ("a.jpg/", "b"),
        ("é/", "b"),
        ("E\u0301/", "b"),
        ("é/", "c"),
    ]
    expected = ["a.jpg", "A (2).JPG", "a (2) (2).jpg", "a.jpg (3)/b.jpg", "é/b.jpg", "É (2)/b.jpg", "é/c.jpg"]
    assert [names.add(folder, name, JPEG) for folder, name in given] == expected


def test_any_names_are_safe_and_unique():
    chance = random.Random(1)
    names = ArchiveNames()
    seen = set()
    pieces = [*"/\\.: aAß\u202e\x7f", "..", "SS", "con", ".jpg", " (2)", "ü" * 130, "x/" * 20]
    for _ in range(1000):
        folder, filename = ("".join(chance.choices(pieces, k=chance.randrange(7))) for _ in range(2))
        path = names.add(folder + "/", filename, JPEG)
        assert path.lower().endswith(".jpg")
        assert len(path.encode()) < 900
        for part in path.split("/"):
            assert 0 < len(part.encode()) <= 255
            assert not re.search(r"[\\:\u202e\x7f]|[. ]$|^con *(\.|$)", part)
        seen.add(unicodedata.normalize("NFD", path).casefold())
    assert len(seen) == 1000


def test_the_common_folder_ends_at_a_slash():
    assert [common_folder(each) for each in (["a/bc/", "a/bd/"], ["a/", ""], ["a/b/"])] == ["a/", "", "a/b/"]
