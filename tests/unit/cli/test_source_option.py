"""`standalone --source`, and the URL that the start message shows."""

import shutil
from pathlib import Path

import pytest

from cli.one_process.example_url import how_to_see
from cli.one_process.settings import standalone_settings
from cli.one_process.source_options import with_sample_source, with_trial_sources
from cli.server.standalone import start_message
from common.errors import WrongConfiguration
from gateway.url_settings import served_sources
from tests.support.settings import (
    ROOT,
    empty_folder,  # noqa: F401 - a fixture
)


def given(*options):
    return with_trial_sources(standalone_settings(4000), options)


def test_sources_of_the_command_line_are_public_and_join_the_configured_ones():
    Path("config.yaml").write_text("sources:\n  shop:\n    origin: https://me:secret@example.com/\n    max_age: 1m\n")
    for folder in ("My Photos", "a=b"):
        Path(folder).mkdir()

    settings = given("cats=./My Photos", "My Photos/", "a=b", "s3://old")

    assert {name: (source.origin, source.public) for name, source in served_sources(settings).items()} == {
        "shop": ("https://example.com/", False),
        "cats": (f"{Path.cwd()}/My Photos/", True),
        "My-Photos": (f"{Path.cwd()}/My Photos/", True),
        "a-b": (f"{Path.cwd()}/a=b/", True),
        "old": ("s3://old/", True),
    }
    assert (settings.sources["shop"].login, settings.sources["shop"].max_age) == (("me", "secret"), 60)


@pytest.mark.parametrize(
    ("options", "said"),
    [
        (["photos=./nowhere"], "there is no folder /.*/nowhere"),
        (["photos="], "name a folder"),
        (["my photos=."], "a name may have"),
        (["a=ftp://example.com"], "origin: must be https://"),
        (["a=.", "a=."], "there already is a source a"),
        (["data"], "data: origin: this service keeps its own files there"),
    ],
)
def test_a_wrong_source_is_named(options, said):
    Path("data").mkdir()

    with pytest.raises(WrongConfiguration, match=f"^--source: {said}"):
        given(*options)


@pytest.mark.slow
def test_the_start_message_has_the_url_of_a_picture_that_the_source_shows():
    for path in (".trash/a.jpg", "data/blobs/a.jpg", "my cats/b #1.jpg"):
        Path(path).parent.mkdir(parents=True)
        shutil.copy(ROOT / "samples/sample.jpg", path)
    Path("a.jpg").write_text("no picture")
    Path("b.jpg").symlink_to(ROOT / "samples/sample.jpg")
    Path("empty").mkdir()

    message = how_to_see(given("all=.", "empty"))

    assert " http://localhost:4000/s/all/my%20cats/b%20%231.jpg?w=400\n" in message
    assert message.endswith(" are at http://localhost:4000/s/empty/PATH\n")
    assert how_to_see(given("empty")).endswith(" http://localhost:4000/s/empty/PATH?w=400\n")
    assert how_to_see(given()) == ""


def test_the_quickstart_shows_the_sample_photo_unless_the_settings_have_its_source():
    message = start_message(with_sample_source(given(), ROOT / "samples"))
    assert message.strip().splitlines()[1].endswith(" http://localhost:4000/s/photos/sample.jpg?w=400")

    Path("config.yaml").write_text("sources:\n  photos: https://example.com/\n")
    assert served_sources(with_sample_source(given(), ROOT / "samples"))["photos"].origin == "https://example.com/"


@pytest.mark.parametrize(
    ("more", "is_gray", "only_stores"),
    [
        ({}, True, False),
        ({"default_processing": "resize:900"}, False, False),
        ({"default_processing": "none"}, False, True),
    ],
)
def test_the_start_message_says_what_the_default_result_is(more, is_gray, only_stores):
    message = start_message(standalone_settings(4000, **more))

    assert ("is gray" in message, "only stores" in message) == (is_gray, only_stores)
