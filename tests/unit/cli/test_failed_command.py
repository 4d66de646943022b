"""`image-processor failed` ends wrong usage and outages with one line and the right exit code.

Texts of users stay text.
"""

import json
import sys
from pathlib import Path

import pytest

from cli.pictures.failed.format_jobs import count_phrase, to_json, to_row
from common.domain.images.rendition import Failure, FailureCode
from tests.support.rows.builders import failed_image, rendition_of
from tests.support.rows.failed_images import failed


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("retry --yes", "Say which images to retry"),
        ("retry --all", "add --yes, or --dry-run"),
        ("list --code bad-luck", "'corrupt-image'"),
        ("list --newer-than soon", "such as 30m, 12h or 7d"),
        ("list --newer-than 7", "such as 30m, 12h or 7d"),
        ("show me", "invalid character"),
        ("list --data .", "--data: . holds no data of `standalone` or `serve`"),
    ],
)
def test_wrong_usage_exits_with_2_and_says_what_is_right(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path, arguments: str, message: str
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: False)

    assert failed(monkeypatch, *arguments.split()) == 2

    output = capsys.readouterr()
    assert message in " ".join(output.err.replace("│", " ").split())
    assert output.out == ""


def test_the_json_has_the_fields_of_each_job_and_their_joint_state():
    first = failed_image(has_others=True, crashes=2)
    second = rendition_of(first, "flip")

    shown = json.loads(to_json(first, second))

    assert (shown["status"], shown["crashes"], shown["width"]) == ("processing", 2, 1600)
    assert [(row["id"], row["image_id"], row["status"]) for row in shown["rows"]] == [
        (str(first.id), str(first.id), "failed"),
        (str(second.id), str(first.id), "uploaded"),
    ]
    alone = json.loads(to_json(first))
    assert not {"deaths", "upload_id", "has_more", "rows", "rendition", "asks_to_replace"} & alone.keys()
    assert alone["deleted"] is False


def test_no_text_of_a_user_reaches_the_terminal_as_a_command() -> None:
    evil = "\x1b]0;owned\x07\x1b[2J[bold red]no markup[/]\n\u202e"
    image = failed_image(filename=evil, owner=evil, failure=Failure(code=FailureCode.CORRUPT_IMAGE, detail=evil))

    shown = to_row(image) + to_json(image)

    assert not {"\x1b", "\x07", "\u202e"} & set(shown)
    assert "[bold red]no markup[/]" in shown


def test_a_row_names_the_image_of_a_further_rendition():
    first = failed_image(owner="alice", filename="cat.jpg")

    words = to_row(rendition_of(first, "flip")).split()

    assert (words[0], words[-3:]) == (str(first.id), ["alice", "cat.jpg", "flip"])


def test_renditions_are_not_counted_as_images():
    one = failed_image().id
    other = failed_image().id

    assert count_phrase([one, one, other], "failed ") == "3 failed renditions of 2 images"
    assert count_phrase([one, other]) == "2 images"
