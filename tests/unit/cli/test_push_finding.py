"""Which files `push` finds, and where their results go."""

import asyncio
import os
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from cli.moving.importing.exports.manifest import MANIFEST, Exported, FilesInFolder, Line
from cli.moving.importing.sources.bucket_source import S3Folder
from cli.moving.importing.sources.folder_source import LocalFolder
from cli.moving.push.find_files import find, is_picture
from cli.moving.push.report import PushReport
from cli.moving.push.send_files import PushOptions, push
from common.formats import opt_ins_of

JPEG = b"\xff\xd8\xff\xe0"


def write(*files: Path) -> None:
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(JPEG)


def places(given: list[Path], out: Path) -> list[str]:
    return [str(source.relative_path) for source in find(given, out)]


def test_a_folder_keeps_its_shape_and_a_file_its_name(tmp_path: Path) -> None:
    write(
        tmp_path / "photos/b/Öl und\nWasser.jpg",
        tmp_path / "photos/a.jpg",
        tmp_path / "photos/.hidden/c.jpg",
        tmp_path / "x/d.jpg",
    )

    assert places([tmp_path / "photos", tmp_path / "x/d.jpg"], tmp_path / "out") == [
        "a.jpg",
        "b/Öl und\nWasser.jpg",
        "d.jpg",
    ]


def test_several_folders_keep_their_names(tmp_path: Path) -> None:
    write(tmp_path / "2024/a.jpg", tmp_path / "2025/a.jpg")

    assert places([tmp_path / "2024", tmp_path / "2025"], tmp_path / "out") == ["2024/a.jpg", "2025/a.jpg"]


def test_links_to_folders_are_followed_but_not_in_circles(tmp_path: Path) -> None:
    # given
    write(tmp_path / "photos/a/1.jpg", tmp_path / "elsewhere/2.jpg", tmp_path / "photos/out/3.jpg")
    (tmp_path / "photos/linked").symlink_to(tmp_path / "elsewhere")
    (tmp_path / "photos/a/back").symlink_to(tmp_path / "photos")
    (tmp_path / "photos/results").symlink_to(tmp_path / "photos/out")

    # then the results aren't found either
    assert places([tmp_path / "photos"], tmp_path / "photos/out") == ["a/1.jpg", "linked/2.jpg"]


def test_what_cannot_be_read_is_named(tmp_path: Path) -> None:
    write(tmp_path / "photos/a.jpg")
    (tmp_path / "photos/gone.jpg").symlink_to(tmp_path / "nowhere")
    os.mkfifo(tmp_path / "photos/pipe")

    found = {source.path.name: source for source in find([tmp_path / "photos"], tmp_path / "out")}

    assert is_picture(found["a.jpg"].path)
    assert not is_picture(found["pipe"].path), "and doesn't wait for somebody to write into it"
    try:
        is_picture(found["gone.jpg"].path)
    except FileNotFoundError:
        return
    raise AssertionError("a link to nothing is no picture")


def test_svg_is_a_picture_also_after_a_long_comment(tmp_path: Path) -> None:
    (tmp_path / "logo.svg").write_text(f"<!-- {'licence ' * 500} --><svg/>")
    (tmp_path / "page.svg").write_text("<html><svg/></html>")

    assert [is_picture(source.path) for source in find([tmp_path], None)] == [True, False]


async def test_pdfs_are_sent_only_on_request(tmp_path, capsys):
    found = tmp_path / "in/found.pdf"
    named = tmp_path / "named.pdf"
    found.parent.mkdir()
    for file in (found, named):
        file.write_bytes(b"%PDF-1.7")

    async def sent(opt_ins):
        client = AsyncMock(**{"upload.side_effect": OSError("unreadable")})
        report = PushReport()
        await push(
            client,
            PushOptions([found.parent, named], tmp_path / "out", {"default": ""}, opt_ins=opt_ins),
            report,
            asyncio.Event(),
        )
        report.summarize()
        return {call.args[0] for call in client.upload.call_args_list}

    assert await sent(opt_ins=set()) == set()
    told = capsys.readouterr()
    assert "1 file without a picture skipped (--pdf would send 1 PDF); 1 failed" in told.out
    assert "named.pdf: 415: This is a PDF. Add --pdf" in told.err
    assert await sent(opt_ins={"pdf"}) == {found, named}


@pytest.mark.parametrize(
    "name", ["#snapshot", "@Recently-Snapshot", "@Recycle", "~snapshot", "System Volume Information"]
)
def test_snapshots_and_deleted_files_are_found_only_if_named_alone(tmp_path, name):
    write(tmp_path / "2025/beach.jpg", tmp_path / name / "old.jpg")

    assert places([tmp_path], None) == places(list(tmp_path.iterdir()), None) == ["2025/beach.jpg"]
    assert places([tmp_path / name], None) == ["old.jpg"]


@pytest.mark.parametrize(
    ("name", "original", "preview"),
    [
        ("Photos Library.photoslibrary", "originals/A/A1.jpeg", "resources/derivatives/masters/A/A1_4_5005_c.jpeg"),
        ("Old.photoslibrary", "Masters/2016/01/a.jpg", "Thumbnails/2016/01/a.jpg"),
        ("iPhoto Library.photolibrary", "Masters/2012/a.jpg", "Previews/2012/a.jpg"),
    ],
)
async def test_a_photo_library_gives_only_its_originals(tmp_path, monkeypatch, name, original, preview):
    library = tmp_path / name
    write(library / original, library / preview)
    monkeypatch.chdir(library)

    assert places([tmp_path], None) == [f"{name}/{original}"]
    for given in ([library], [Path()], list(Path().iterdir())):
        assert places(given, None) == [original]
    assert places([Path(preview).parent], None) == [Path(preview).name]

    async def keys(*_):
        for each in (original, preview):
            yield f"in/{name}/{each}"

    async def listed(source):
        return [(entry.key, entry.is_skipped) async for entry in source.entries()]

    def bucket(prefix):
        return S3Folder(Mock(keys=keys), "bucket", prefix, (), 1)

    # An import takes a library only as its argument.
    assert await listed(LocalFolder(tmp_path, ())) == [(name, True)]
    assert await listed(bucket("")) == await listed(bucket("in")) == [(f"in/{name}", True)]
    assert await listed(LocalFolder(library, ())) == [(original, False)]
    assert await listed(bucket(f"in/{name}")) == [(f"in/{name}/{original}", False)]


def test_originals_that_a_library_has_under_both_names_are_found_once(tmp_path):
    write(tmp_path / "a.photolibrary/Masters/a.jpg")
    (tmp_path / "a.photolibrary/Originals").symlink_to("Masters")

    assert places([tmp_path], None) == ["a.photolibrary/Masters/a.jpg"]


async def test_an_export_keeps_the_files_that_a_folder_leaves_out(tmp_path):
    paths = ["#snapshot/a.jpg", "a.photoslibrary/resources/a.jpg"]
    lines = [Line(path=path, id="1", key=path, filename="a.jpg", sha256="0").model_dump_json() for path in paths]
    (tmp_path / MANIFEST).write_text("\n".join(lines))

    export = Exported(tmp_path / MANIFEST, FilesInFolder(tmp_path), ())

    assert [entry.key async for entry in export.entries()] == paths


@pytest.mark.parametrize(
    ("name", "opt_ins", "fails"),
    [
        ("IMG_0002.jpg", (), True),
        ("a.HIF", (), True),
        ("a.jxl", (), True),
        ("a.cr2", ("raw",), True),
        ("a.mov", ("video",), True),
        ("a.cr2", (), False),
        ("IMG_0001.AAE", (), False),
        ("a.jpg.xmp", (), False),
    ],
)
async def test_an_empty_file_fails_if_it_is_named_like_a_picture(tmp_path, capsys, name, opt_ins, fails):
    (tmp_path / name).touch()
    client = AsyncMock(**{"upload.side_effect": OSError("unreadable")})
    report = PushReport()
    options = PushOptions([tmp_path], tmp_path / "out", {"default": ""}, opt_ins=opt_ins_of() | set(opt_ins))

    await push(client, options, report, asyncio.Event())

    assert (report.failed, report.no_pictures, name in capsys.readouterr().err) == (fails, not fails, fails)
