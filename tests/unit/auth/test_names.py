"""Which name a token has, and when a gateway writes it."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from structlog.testing import capture_logs

from common.domain.accounts.audit import Action
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.accounts.names import fold_case, name_in
from common.domain.accounts.principal import COMMAND, Principal
from common.usecases.record_action import record_image_action
from gateway.accounts.remember_names import NameRecorder
from tests.support.rows.builders import image
from tests.support.rows.memory_stores import MemoryStores

ANN = Principal(subject="a", name="Ann")


@pytest.fixture
def ports():
    return SimpleNamespace(names=AsyncMock(), audit=MemoryStores().ports["audit"])


def test_the_first_usable_claim_is_the_name():
    assert name_in({"preferred_username": "a\0\x1b\u202e\u200f\ud800b", "name": "c"}) == "ab"
    assert name_in({"preferred_username": 1, "name": " \n", "email": "c" * 200}) == "c" * 100
    assert name_in({}) is None


def test_the_dotless_i_matches_its_capital():
    assert fold_case("IŞIK") == fold_case("Iş\N{LATIN SMALL LETTER DOTLESS I}k")


def test_cognitos_username_is_the_last_choice():
    assert name_in({"username": "ann"}) == "ann"
    assert name_in({"username": "ann", "email": "ann@example.com"}) == "ann@example.com"


@pytest.mark.parametrize("is_stored", [True, False])
async def test_a_change_of_account_is_written_at_once(ports, is_stored):
    recorder = NameRecorder(ports, lambda: 0)
    ports.names.remember_name.return_value = is_stored

    for account in ("shop", "shop", "blog", "shop"):
        recorder.note(Principal(subject=account, person="a", name="Ann"))
        await recorder.write_waiting()

    assert [call.args for call in ports.names.remember_name.await_args_list] == [
        ("a", "Ann", account) for account in ("shop", "blog", "shop")
    ]


async def test_the_last_account_replaces_one_that_waits(ports):
    recorder = NameRecorder(ports, lambda: 0)

    for accounts in (["shop"], ["blog", "shop"]):
        for account in accounts:
            recorder.note(Principal(subject=account, person="a", name="Ann"))
        await recorder.write_waiting()

    ports.names.remember_name.assert_awaited_with("a", "Ann", "shop")


async def test_a_name_is_written_again_after_a_failure_a_day_or_a_change(ports):
    recorder = NameRecorder(ports, lambda: ports.now)
    ports.names.remember_name.side_effect = [ValueError("Ann"), True, True, True]
    steps = [(0, "Ann", 1), (59, "Ann", 1), (60, "Ann", 2), (86_000, "Ann", 2), (87_000, "Ann", 3), (87_000, "Bo", 4)]
    with capture_logs() as logs:
        for now, name, writes in steps:
            ports.now = now
            recorder.note(Principal(subject="a", name=name))
            await recorder.write_waiting()
            assert ports.names.remember_name.await_count == writes
    assert "Ann" not in f"{logs}{ANN}"


async def test_names_are_written_in_the_background(ports):
    recorder = NameRecorder(ports)
    written = asyncio.Event()
    ports.names.remember_name.side_effect = lambda *_: written.set()
    async with recorder.writing(), asyncio.timeout(30):
        recorder.note(ANN)
        await written.wait()


async def test_the_setting_stops_names_and_hashes(ports):
    ports.audit.keeps_picture_names = False
    recorder = NameRecorder(ports, is_enabled=False)

    recorder.note(ANN)
    await recorder.write_waiting()
    await record_image_action(ports, COMMAND, Action.IMAGE_MOVE, image(key="a"), image(key="b"))

    ports.names.remember_name.assert_not_awaited()
    entries = await ports.audit.list_entries(AuditFilter(), None, 9)
    assert [(each.filename_hash, each.key_hash, each.old_key_hash) for each in entries] == [(None, None, None)]
