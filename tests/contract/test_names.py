"""Remembering, finding, expiring and erasing people's names, on both databases."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from common.adapters.sql.accounts.names import NameStore
from common.config.settings import Settings
from common.domain.accounts.principal import Principal
from gateway.accounts.read_names import search_names
from tests.support.api.gateway import ADMIN, ALICE, PICTURE, slug
from tests.support.rows.audit_entries import an_entry
from tests.support.rows.builders import image
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores
from worker.upkeep.erase_accounts import erase_accounts

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
DAY = timedelta(days=1)


async def items(world, resource, **query):
    return (await world.http.get(f"/api/v1/{resource}", params=query, headers=ADMIN)).raise_for_status().json()["items"]


async def test_entries_and_accounts_have_the_present_name(world, images):
    await images.add(image(owner="alice"), DAY)
    await images.add_entries([an_entry(actor="key:carol", account="bob"), an_entry(actor="user:carol")])
    await images.remember_name("alice", "Alice")
    await images.remember_name("carol", "Before")
    world.tokens.principals["carol"] = Principal(subject="alice", person="carol", name="<b>Carol")

    await world.http.get("/api/v1/usage", headers={"Authorization": "Bearer carol"})
    assert await items(world, "names", id="carol") == [{"id": "carol", "name": "Before"}]
    await world.app.state.gateway.names.write_waiting()

    entries = await items(world, "audit")
    assert [(each["actor_name"], each["account_name"]) for each in entries] == [("<b>Carol", "Alice"), (None, None)]
    assert [each["name"] for each in await items(world, "accounts")] == ["Alice"]


async def test_admins_find_names_by_their_beginning(world, images):
    for subject, name in {"a": "Émile", "b": "émile", "c": "Strauß😀", "d": "%_", "e": "İpek"}.items():
        assert await images.remember_name(subject, name)

    for beginning, expected in {"E\u0301M": "ab", "STRAUSS": "c", "%": "d", "ip": "e", "mile": ""}.items():
        assert [each["id"] for each in await items(world, "names", q=beginning)] == list(expected)
    assert await items(world, "names", id=["a", "unknown", "\0"]) == [{"id": "a", "name": "Émile"}]
    assert slug(await world.http.get("/api/v1/names?q=a", headers=ALICE)) == (403, "forbidden")
    for query in ("", "q=", "q=%00", "q=a&id=a", "q=" + "a" * 101, "id=a&" * 101):
        assert slug(await world.http.get(f"/api/v1/names?{query}", headers=ADMIN)) == (422, "validation"), query


async def test_a_name_alone_is_erased_and_stays_away(world, images, monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    await images.remember_name("carol", "Carol")

    assert (await world.http.delete("/api/v1/accounts/carol", headers=ADMIN)).status_code == 202
    assert not await images.remember_name("carol", "Carol")
    await erase_accounts(world.ports, asyncio.Event())

    assert not await images.remember_name("carol", "Carol")
    assert await images.names_of(["carol"]) == {}
    await images.forget_erasures(timedelta(0))
    assert await images.remember_name("carol", "Carol")


async def visit(world, person, account):
    world.tokens.principals["member"] = Principal(subject=account, person=person, name=person.title())
    await world.http.get("/api/v1/usage", headers={"Authorization": "Bearer member"})
    await world.app.state.gateway.names.write_waiting()


async def test_an_erasure_removes_the_names_last_seen_with_the_account(world, images, monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    monkeypatch.setattr("worker.upkeep.erase_accounts.RECORDS_AT_ONCE", 1)
    for person, account in [("ann", "shop"), ("bo", "shop"), ("bo", "blog"), ("cy", "blog"), ("cy", "shop")]:
        await visit(world, person, account)

    assert (await world.http.delete("/api/v1/accounts/shop", headers=ADMIN)).status_code == 202
    await erase_accounts(world.ports, asyncio.Event())

    assert await images.names_of(["ann", "bo", "cy"]) == {"bo": "Bo"}
    await visit(world, "ann", "blog")
    assert await images.names_of(["ann"]) == {"ann": "Ann"}


@pytest.mark.parametrize("erased", ["shop", "ann"])
async def test_no_members_name_is_written_during_an_erasure_or_in_the_day_after(world, images, erased):
    await images.begin_erasure(erased)
    await visit(world, "ann", "shop")
    assert await images.names_of(["ann"]) == {}

    await images.end_erasure(erased, (await images.erasures())[erased])
    assert not await images.remember_name("ann", "Ann", "shop")

    await images.forget_erasures(timedelta(0))
    assert await images.remember_name("ann", "Ann", "shop")


async def test_only_unused_names_expire(world, images, monkeypatch):
    await images.remember_name("recent", "N")
    assert await images.expire_names(datetime.now(UTC) + 89 * DAY, 9) == 0
    monkeypatch.setattr("common.adapters.sql.accounts.names.KEEP_NAMES_FOR", -DAY)
    monkeypatch.setattr("worker.upkeep.do_chores.FORGOTTEN_AT_ONCE", 2)
    for subject in ("owner", "actor", "affected", "unused"):
        await images.remember_name(subject, "N")
    await images.add(image(owner="owner"), DAY)
    await images.add_entries([an_entry(actor="user:actor", account="affected")])

    await do_chores(world.ports, upkeep_policy(Settings.model_construct()))

    assert list(await images.find_names("n", 9)) == ["actor", "affected", "owner", "recent"]


async def test_the_setting_hides_names_and_upkeep_removes_them(world, images):
    ports = replace(world.ports, names=NameStore(images.database, is_on=False))
    admin = Principal(subject="admin", roles=frozenset({"admin"}))
    await images.remember_name("alice", "Alice")

    assert await search_names(ports, admin, ["alice"], None) == await search_names(ports, admin, [], "a") == {}
    await do_chores(ports, upkeep_policy(Settings.model_construct(remember_names=False)))
    assert await images.names_of(["alice"]) == {}


async def test_a_deleted_picture_is_found_by_its_keys_and_file_name(world):
    async def upload(name, content, **form):
        response = await world.http.post("/api/v1/images", headers=ALICE, files={"file": (name, content)}, data=form)
        return f"/api/v1/images/{response.raise_for_status().json()['id']}"

    url = await upload("Logo.jpg", PICTURE, key="logo.jpg")
    await world.http.patch(url, headers=ALICE, json={"key": "new/a"})
    await upload("other.jpg", PICTURE + b"0", key="new/a", replace="true")
    await world.http.patch(url, headers=ALICE, json={"trashed": True})
    await world.http.delete(url, headers=ALICE)
    await world.http.patch(await upload("b.jpg", PICTURE, key="old/b"), headers=ALICE, json={"key": None})

    every = ["image.delete", "image.trash", "image.replace", "image.move"]
    cases = {"LOGO.JPG": every, "logo.jpg": every, "new/a": every, "old/b": ["image.move"], "NEW/A": [], "logo": []}
    for picture, expected in cases.items():
        assert [each["action"] for each in await items(world, "audit", picture=picture, actor="alice")] == expected, (
            picture
        )
    assert await items(world, "audit", picture="new/a", account="bob") == []


async def test_a_deletion_is_found_by_every_earlier_name(world):
    form = {"files": {"file": ("First.jpg", PICTURE)}, "data": {"key": "old/a"}}
    url = (await world.http.post("/api/v1/images", headers=ALICE, **form)).headers["Location"]
    for change in ({"filename": "second.jpg", "key": "new/a"}, {"filename": "third.jpg"}, {"key": "last/a"}):
        (await world.http.patch(url, headers=ALICE, json=change)).raise_for_status()
    await world.http.delete(url, headers=ADMIN)
    await world.ports.audit.add_entries([an_entry(actor="user:root")])

    for name in ("FIRST.jpg", "second.jpg", "third.jpg", "old/a", "new/a", "last/a"):
        found = await items(world, "audit", picture=name, actor="root")
        assert [(each["action"], each["target"]) for each in found] == [("image.delete", url[-36:])], name
    assert await items(world, "audit", picture="OLD/A") == []
    assert await items(world, "audit", picture="first.jpg", account="bob") == []
    assert await items(world, "audit", picture="first.jpg", until="2020-01-01T00:00Z") == []


async def test_an_erasure_removes_the_hash_of_an_earlier_file_name(world, images):
    url = (await world.http.post("/api/v1/images", headers=ALICE, files={"file": ("a.jpg", PICTURE)})).headers[
        "Location"
    ]
    await world.http.patch(url, headers=ADMIN, json={"filename": "b.jpg"})
    await world.http.delete(url, headers=ADMIN)
    assert len(await items(world, "audit", picture="a.jpg")) == 2

    await images.begin_erasure("alice")
    while await images.remove_records("alice", 100):
        pass

    assert await items(world, "audit") == []


async def test_admins_find_a_name_by_its_short_id(world, images):
    ann = "c722bde2-0000-4000-8000-000000000001"
    for subject, name in {ann: "Ann", "c722bde2x": "Bo", "d": "c722bde2"}.items():
        await images.remember_name(subject, name)

    assert [each["id"] for each in await items(world, "names", q=" c722bde2 ")] == [ann, "d"]
    assert await items(world, "names", q="c722bde3") == []
