"""What `doctor` says of API keys and certificates that expire, and of a changed collation."""

import asyncio
import re
import ssl
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
import trustme

from cli.server.doctor.certificates import Endpoint, tls_endpoints
from cli.server.doctor.examine_ageing import examine_ageing
from cli.server.doctor.finding import Grade
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import Settings
from common.domain.accounts.api_key import ApiKey
from common.domain.accounts.principal import Role
from tests.support.servers.databases import execute, opened


def in_days(days):
    return datetime.now(UTC) + timedelta(days=days)


async def warnings_of(database, *endpoints):
    async with opened(database) as store:
        found = await examine_ageing(SimpleNamespace(**store.ports), endpoints, 30)
    assert all(each.level is Grade.WARNING for each in found)
    return found


async def test_only_keys_in_use_near_their_end_are_named(database):
    lives = {
        "ending": (-300, 13, 0),
        "later": (-300, 15, 0),
        "idle": (-300, 1, -40),
        "young": (-7, 3, 0),
        "short": (-9, 1, 0),
    }
    async with opened(database) as store:
        for name, days in lives.items():
            start, end, used = map(in_days, days)
            key = ApiKey(name=name, secret_hash=name, account="shop", role=Role.USER, created_at=start, expires_at=end)
            await store.ports["api_keys"].add_api_key(key)
            await store.ports["api_keys"].note_api_key_use(name, used.date())
        found = await warnings_of(database)
        for name in lives:
            await store.ports["api_keys"].remove_api_key(name)

    assert [each.detail.split()[0] for each in found] == ["ending", "short"]


@pytest.mark.parametrize(
    ("days", "negotiates", "said"), [(13, False, ["expires"]), (-1, True, ["expired"]), (15, False, [])]
)
async def test_a_certificate_near_its_end_is_named(database, days, negotiates, said):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    served = asyncio.Event()
    trustme.CA().issue_cert("127.0.0.1", not_before=in_days(-300), not_after=in_days(days)).configure_cert(tls)

    async def serve(reader, writer):
        with closing(writer), suppress(OSError):
            if negotiates:
                await reader.readexactly(8)
                writer.write(b"S")
            await writer.start_tls(tls)
            await reader.read()
        served.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        found = await warnings_of(database, Endpoint("database", *server.sockets[0].getsockname(), negotiates))
        await asyncio.wait_for(served.wait(), 30)

    assert [re.search("expire[sd]", each.detail)[0] for each in found] == said


def test_every_host_with_tls_is_listed():
    settings = Settings(
        postgres_url="postgresql://u:p@localhost:1,localhost:2/d",
        redis_url="rediss+sentinel://u:p@localhost:3,[::1]/name/0",
        rabbitmq_url="amqps://u:p@localhost:4,localhost/",
        minio_endpoint="https://localhost:5",
        keycloak_url="https://localhost/auth",
    )

    assert sorted(each.port for each in tls_endpoints(settings)) == [1, 2, 3, 4, 5, 443, 5671, 26379]


async def test_the_advice_repairs_a_changed_collation(database):
    names = own, other = [f"test_{uuid4().hex}" for _ in range(2)]
    urls = {name: urlsplit(database)._replace(path=f"/{name}").geturl() for name in names}
    options = "TEMPLATE template0 ENCODING UTF8 LOCALE_PROVIDER icu ICU_LOCALE 'en' COLLATION_VERSION '1'"
    try:
        for name in names:
            await execute(database, f"CREATE DATABASE {name} {options}")
        [found] = await warnings_of(urls[own])
        for statement in re.findall("`(.*?)`", found.advice):
            await execute(urls[own], statement)

        assert other in found.advice
        assert await warnings_of(urls[own]) == []
    finally:
        for name in names:
            await execute(database, f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


async def test_a_moved_database_with_icu_is_advised_to_rebuild_its_search_index(database):
    name = f"test_{uuid4().hex}"
    url = urlsplit(database)._replace(path=f"/{name}").geturl()
    options = "TEMPLATE template0 ENCODING UTF8 LOCALE_PROVIDER icu ICU_LOCALE 'en'"
    await execute(database, f"CREATE DATABASE {name} {options}")
    try:
        await asyncio.to_thread(upgrade, url)
        async with opened(url) as store:
            await store.ports["ownership"].record_place()
        assert await warnings_of(url) == []

        await execute(url, "UPDATE database_id SET place = 'earlier server'")
        [found] = await warnings_of(url)

        assert found.what == "search index"
        await execute(url, re.findall("`(.*?)`", found.advice)[0])
    finally:
        await execute(database, f"DROP DATABASE {name} WITH (FORCE)")
