"""What `hide` says about its steps."""

from unittest.mock import AsyncMock

import pytest

from cli.messages import RequestFailed
from cli.pictures.hide.step_edit import StepEdit
from tests.support.running.commands import run_command

IMAGE = {"id": "one", "content_type": "image/png", "width": 40, "height": 30}


async def test_steps_that_find_no_face_are_refused():
    faceless = AsyncMock(preview=AsyncMock(return_value=b"the same picture in any colour"))

    with pytest.raises(RequestFailed, match="finds no face"):
        await StepEdit("redact:faces").redact(faceless, IMAGE)


def test_the_help_says_how_to_find_an_area_on_a_turned_photo():
    words = " ".join(run_command("hide", "--help").stdout.split())

    assert "upright" in words
    assert "Draw the area" in words
