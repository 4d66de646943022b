"""The code of docs/guides/private.md and erase.md keeps the pictures of any two users apart."""

import re
import runpy
from contextlib import chdir
from pathlib import Path

import httpx
import pytest

from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
PRIVATE = (ROOT / "docs/guides/private.md").read_text()
ERASE = (ROOT / "docs/guides/erase.md").read_text()
similar_ids = pytest.mark.parametrize(
    ("leaving", "staying"),
    [
        pytest.param("carol", "Carol", id="case"),
        pytest.param("Dave", "dave", id="capitals"),
        pytest.param("zo\u00eb", "zoe\u0308", id="unicode-forms"),
        pytest.param("οδοσ", "οδος", id="sigma"),
        pytest.param("erin", "erin ", id="space"),
        pytest.param("x" * 600 + "1", "x" * 600 + "2", id="long"),
        pytest.param("team", "team/frank", id="slash"),
        pytest.param("grace", "grace,user:grace", id="comma"),
        pytest.param("heidi", "heidi\n", id="control-character"),
        pytest.param(4, 42, id="prefix"),
    ],
)


def example_of(guide):
    [example] = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    return example


def run(code, script, url):
    """Runs code as a script in the checkout, and returns its names."""
    script.write_text(code.replace("http://localhost:3000", url))
    with chdir(ROOT):
        return runpy.run_path(str(script))


@pytest.fixture
def private(standalone_stack, tmp_path):
    names = run(example_of(PRIVATE), tmp_path / "private.py", standalone_stack.url)
    with names["service"]:
        yield names


@pytest.fixture
def erase(standalone_stack, tmp_path):
    [folder] = re.findall(r"`key_prefix=(.*?)`", ERASE)
    code = f"{example_of(ERASE)}\ndef folder_of(user_id):\n    return {folder}\n"
    names = run(code, tmp_path / "erase.py", standalone_stack.url)
    with names["service"]:
        yield names


def upload_as(user_id, private):
    response = httpx.post(private["upload_url"](user_id), files={"image": photo_jpeg(64, 48)}, timeout=60)
    return response.raise_for_status().json()["id"]


async def assert_only_one_is_erased(service, erased_id, kept_id):
    async def is_gone():
        return erased_id not in {image["id"] for image in service.images()}

    await eventually(is_gone, "the erasure")
    assert kept_id in {image["id"] for image in service.images()}


@similar_ids
async def test_a_user_sees_and_erases_only_their_own_pictures(private, erase, leaving, staying):
    erased_id = upload_as(leaving, private)
    kept_id = upload_as(staying, private)

    for owner, stranger, image_id in ((leaving, staying, erased_id), (staying, leaving, kept_id)):
        assert image_id in private["picture_url"](owner, image_id)
        with pytest.raises(PermissionError):
            private["picture_url"](stranger, image_id)

    assert erase["erase_user"](leaving) == 1
    await assert_only_one_is_erased(erase["service"], erased_id, kept_id)


@similar_ids
async def test_a_users_folder_holds_only_their_own_pictures(erase, leaving, staying):
    service = erase["service"]
    folders = [erase["folder_of"](each) for each in (leaving, staying)]
    erased_id, kept_id = (
        service.upload(photo_jpeg(64, 48), processing="none", key=f"{folder}avatar.jpg")["id"] for folder in folders
    )

    assert service.delete_images(key_prefix=folders[0], forever=True) == 1
    await assert_only_one_is_erased(service, erased_id, kept_id)
