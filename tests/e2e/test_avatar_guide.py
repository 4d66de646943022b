"""The code of docs/guides/avatar.md works as it is printed."""

import io
import re
import runpy
from contextlib import chdir
from pathlib import Path

import httpx
import pytest
from PIL import Image

from tests.support.files.pictures import photo_jpeg

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
CODE = "\n".join(re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/avatar.md").read_text(), re.DOTALL))


@pytest.fixture
def guide(standalone_stack, tmp_path):
    """The guide's names, after it has given Alice an avatar."""
    script = tmp_path / "avatar.py"
    script.write_text(CODE.replace("http://localhost:3000", standalone_stack.url))
    with chdir(ROOT):
        names = runpy.run_path(str(script))
    with names["service"]:
        yield names


def upload_as(user_id, file, guide):
    response = httpx.post(guide["upload_url"](user_id), files={"image": file}, timeout=60)
    return response.raise_for_status().json()["id"]


def test_an_avatar_is_shown_replaced_and_deleted(guide):
    assert guide["refusal"].status_code == 415
    first_url = guide["avatar_url"]("alice")
    with Image.open(io.BytesIO(httpx.get(first_url).content)) as avatar:
        assert (avatar.format, avatar.size) == ("WEBP", (256, 256))

    guide["save_avatar"]("alice", upload_as("alice", photo_jpeg(400, 300), guide))
    second_url = guide["avatar_url"]("alice")
    assert (httpx.get(first_url).status_code, httpx.get(second_url).status_code) == (404, 200)

    guide["delete_avatar"]("alice")
    assert httpx.get(second_url).status_code == 404


def test_an_avatar_stays_after_a_damaged_file_or_a_strangers_id(guide):
    photo = photo_jpeg(400, 300)
    damaged_id = upload_as("alice", photo[: len(photo) // 2], guide)

    with pytest.raises(ValueError, match="damaged"):
        guide["save_avatar"]("alice", damaged_id)
    with pytest.raises(PermissionError):
        guide["save_avatar"]("bob", guide["upload"]["id"])

    assert guide["avatar_ids"] == {"alice": guide["upload"]["id"]}
    assert httpx.get(guide["avatar_url"]("alice")).status_code == 200
