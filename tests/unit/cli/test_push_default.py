"""`push` without steps follows the service's DEFAULT_PROCESSING."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from cli.messages import WrongUsage
from cli.moving.push.command import with_default
from cli.moving.push.report import PushReport
from cli.moving.push.send_files import PushOptions, push
from common.domain.processings.processing import DEFAULT

RENDITION = {"processing": "flip", "result": {"content_type": "image/jpeg", "url": "link"}, "hides": []}
IMAGE = {"id": "one", "pages": None, "renditions": {"default": RENDITION}, "public_from": None, "public_until": None}


def _save(_image_id, path, _name):
    path.write_bytes(b"result")
    return path


async def sent(folder, default, steps=""):
    """Pushes one picture, and returns the `renditions` of each upload."""
    client = AsyncMock(**{"upload.return_value": IMAGE, "wait.return_value": IMAGE, "save.side_effect": _save})
    client.get.return_value = IMAGE
    client.default_processing.return_value = default
    options = await with_default(client, PushOptions([folder / "cat.jpg"], folder / "out", {"default": steps}))
    await push(client, options, PushReport(), asyncio.Event())
    return [call.kwargs["renditions"] for call in client.upload.call_args_list]


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "cat.jpg").write_bytes(b"\xff\xd8\xff\xe0")
    return tmp_path


async def test_results_are_made_again_when_the_default_changes(folder):
    assert await sent(folder, DEFAULT) == [None]
    assert await sent(folder, DEFAULT) == []
    assert await sent(folder, "resize:30") == [None]
    assert await sent(folder, "resize:30") == []
    assert await sent(folder, "resize:40") == [None]


async def test_without_a_default_result_the_user_must_name_steps(folder):
    with pytest.raises(WrongUsage, match="--processing: name the steps"):
        await sent(folder, "none")

    assert await sent(folder, "none", "flip") == [{"default": "flip"}]
