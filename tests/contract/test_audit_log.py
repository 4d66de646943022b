"""Reading, expiring and erasing the audit trail, on both databases."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from common.config.settings import Settings
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.accounts.principal import pseudonym
from common.domain.ids import uuid7
from tests.support.api.gateway import ADMIN, ALICE, slug
from tests.support.rows.audit_entries import an_entry
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores
from worker.upkeep.erase_accounts import erase_accounts

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
AUDIT = "/api/v1/audit"
DAY = timedelta(days=1)
START = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    monkeypatch.setattr("worker.upkeep.erase_accounts.RECORDS_AT_ONCE", 2)
    monkeypatch.setattr("worker.upkeep.do_chores.FORGOTTEN_AT_ONCE", 2)


async def listed(world, **query):
    page = (await world.http.get(AUDIT, params={"limit": 2} | query, headers=ADMIN)).raise_for_status().json()
    assert len(page["items"]) <= 2
    return page["items"] + (
        await listed(world, **query | {"cursor": page["next_cursor"]}) if page["next_cursor"] else []
    )


async def stored(images):
    return set(await images.list_entries(AuditFilter(), None, 100))


async def test_filters_take_any_spelling_and_pages_skip_nothing(world, images):
    name = str(uuid7())
    longest = "user:" + "a" * 255
    entries = [
        an_entry(at=START, target=name),
        an_entry(at=START, actor="key:alice", account=name.upper()),
        an_entry(at=START, actor=f"user:{name}", target=name),
        an_entry(at=START + DAY, account="bob"),
        an_entry(at=START + DAY, actor="command", action="of.tomorrow", target=None),
        an_entry(at=START + 2 * DAY, actor=longest),
    ]
    await images.add_entries(entries)

    for query, expected in [
        ({}, [5, 4, 3, 2, 1, 0]),
        ({"actor": "alice"}, [3, 1, 0]),
        ({"actor": "Key:alice"}, [1]),
        ({"actor": "Alice"}, []),
        ({"actor": name.upper()}, [2]),
        ({"actor": "command"}, [4]),
        ({"actor": longest}, [5]),
        ({"account": name.upper()}, [1]),
        ({"account": "bob", "actor": "alice"}, [3]),
        ({"target": f" {name.upper()} "}, [2, 0]),
        ({"target": name.replace("-", ""), "actor": "alice"}, [0]),
        ({"since": "2026-01-02T01:00+01:00"}, [5, 4, 3]),
        ({"since": "2026-01-02T01:00:00 01:00"}, [5, 4, 3]),  # sent as an unescaped +
        ({"until": "2026-01-02 01:00:00.000 0100"}, [2, 1, 0]),
        ({"until": "2026-01-02T00:00Z"}, [2, 1, 0]),
    ]:
        assert [each["id"] for each in await listed(world, **query)] == [str(entries[n].id) for n in expected], query
    assert list((await listed(world))[0]) == [
        "id",
        "at",
        "actor",
        "action",
        "account",
        "target",
        "request_id",
        "actor_name",
        "account_name",
        "by_earlier_name",
    ]


async def test_users_and_wrong_parameters_are_refused(world):
    assert slug(await world.http.get(AUDIT, headers=ALICE)) == (403, "forbidden")
    for query in (
        "actor=",
        "actor=%00",
        "target=%00",
        "since=2027",
        "since=2027-01-02T09:00-17:00",
        "cursor=a",
        "since=2027-01-02T00:00Z&until=2027-01-01T00:00Z",
    ):
        assert slug(await world.http.get(f"{AUDIT}?{query}", headers=ADMIN)) == (422, "validation"), query
    for time in ("yesterday", "2027", "2027-01-31+15:00"):
        assert (
            "such as 2030-01-31T17:00:00Z"
            in (await world.http.get(f"{AUDIT}?since={time}", headers=ADMIN)).json()["detail"]
        )


@pytest.mark.parametrize(("days", "kept"), [(90, 1), (0, 0)])
async def test_old_entries_expire_in_batches(world, images, days, kept):
    entries = [an_entry(at=datetime.now(UTC) - age * DAY) for age in (89, 91, 92, 93, 94, 95)]
    await images.add_entries(entries)
    assert await images.forget_entries(datetime.now(UTC), 2) == 2

    await do_chores(world.ports, upkeep_policy(Settings.model_construct(audit_days=days)))

    assert await stored(images) == set(entries[:kept])


async def test_an_erasure_leaves_only_hashes(world, images):
    of_others = an_entry(actor="user:bob", actor_account="team", account="team")
    hashed = {
        an_entry(account="bob"): f"user:{pseudonym('alice')}",
        an_entry(account="bob", actor="key:hers"): f"key:{pseudonym('alice')}",
        an_entry(account="bob", actor="user:member"): f"user:{pseudonym('member')}",
        an_entry(account="team", actor_account="team"): f"user:{pseudonym('alice')}",
    }
    await images.add_entries(
        [of_others, *hashed, an_entry(), an_entry(), an_entry(actor="command", actor_account=None)]
    )
    assert await images.remove_records("alice", 2) == 0

    await images.begin_erasure("alice")

    assert [await images.remove_records("alice", 2) for _ in range(6)] == [2, 1, 2, 1, 1, 0]
    assert await stored(images) == {
        of_others,
        *(replace(each, actor=actor, actor_account=None) for each, actor in hashed.items()),
    }


async def test_a_member_without_images_is_erased_with_late_entries(world, images, monkeypatch):
    await images.add_entries([an_entry(account="team", actor_account="team")])
    late = [an_entry(), an_entry(account="team", actor_account="team")]
    monkeypatch.setattr(world.ports.accounts, "wipe_free_space", lambda: images.add_entries(late))

    assert (await world.http.delete("/api/v1/accounts/alice", headers=ADMIN)).status_code == 202
    await erase_accounts(world.ports, asyncio.Event())

    assert "alice" not in str(await stored(images))
    assert len(await listed(world, actor=pseudonym("alice"))) == 2
    assert not await images.has_data("alice")


async def test_a_hash_is_no_account(images):
    name = pseudonym("alice")
    await images.add_entries([an_entry(action="account.erase", account=name, actor=f"user:{name}", actor_account=None)])

    assert not await images.has_data(name)


async def test_the_end_of_an_id_finds_its_entries_and_those_of_a_key_of_that_name(world, images):
    image_id = str(uuid7())
    short = image_id[-8:]
    entries = [an_entry(at=START, target=target) for target in (image_id, str(uuid7()), short, None)]
    entries.append(an_entry(at=START, target=image_id, account="bob"))
    await images.add_entries(entries)

    assert [each["target"] for each in await listed(world, target=short)] == [image_id, short, image_id]
    assert [each["id"] for each in await listed(world, target=short.upper(), account="bob")] == [str(entries[4].id)]
