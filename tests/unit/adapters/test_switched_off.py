"""The settings switch off the right stores."""

import asyncio

import pytest

from cli.one_process.settings import folder_settings
from common.wiring import migrate, open_ports


@pytest.mark.parametrize(
    ("changes", "keeps_people", "keeps_pictures"),
    [({}, True, True), ({"remember_names": False}, False, False), ({"audit_days": 0}, True, False)],
)
async def test_the_settings_decide_which_names_are_kept(tmp_path, changes, keeps_people, keeps_pictures):
    settings = folder_settings(tmp_path).model_copy(update=changes)
    await asyncio.to_thread(migrate, settings)

    async with open_ports(settings) as ports:
        assert await ports.names.remember_name("alice", "Alice") is keeps_people
        assert ports.audit.keeps_picture_names is keeps_pictures
