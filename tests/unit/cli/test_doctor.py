"""How the doctor handles responses that the real services can't be made to give."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, tzinfo
from email.utils import format_datetime
from typing import Any, Self
from unittest.mock import AsyncMock

import httpx
import pytest
import respx

from cli.server.doctor.advice import ADVICE
from cli.server.doctor.examine import examine
from cli.server.doctor.examine_issuer import examine_issuer
from cli.server.doctor.examine_network import examine_public_store
from cli.server.doctor.finding import Grade
from common.config.settings import Settings
from tests.support.worlds.world import World

SETTINGS = Settings(_env_file=None, keycloak_url="http://keycloak:8080")
DISCOVERY = f"{SETTINGS.issuer}/.well-known/openid-configuration"


@pytest.fixture
def keycloak() -> Iterator[respx.MockRouter]:
    with respx.mock(assert_all_called=False) as router:
        router.get(DISCOVERY).respond(json={"issuer": SETTINGS.issuer})
        yield router


class StandingClock(datetime):
    @classmethod
    def now(cls, tz: tzinfo | None = None) -> Self:
        return cls.fromtimestamp(1_800_000_000, tz)


async def test_where_all_is_well(keycloak: respx.MockRouter) -> None:
    assert (await examine_issuer(SETTINGS)).level is Grade.OK


@pytest.mark.parametrize(("ahead", "words"), [(60.0, "60 s ahead of"), (-3600.0, "3600 s behind")])
async def test_a_clock_that_differs_by_more_than_tokens_bear(
    keycloak: respx.MockRouter, monkeypatch: pytest.MonkeyPatch, ahead: float, words: str
) -> None:
    monkeypatch.setattr("cli.server.doctor.examine_issuer.datetime", StandingClock)
    there = format_datetime(StandingClock.now(UTC) + timedelta(seconds=ahead), usegmt=True)
    keycloak.get(DISCOVERY).respond(json={"issuer": SETTINGS.issuer}, headers={"Date": there})

    issuer = await examine_issuer(SETTINGS)

    assert issuer.level is Grade.WARNING
    assert words in issuer.detail
    assert "NTP" in issuer.advice


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        ({"text": "<html>a proxy's page</html>"}, "JSONDecodeError"),
        ({"json": ["no", "object"]}, "TypeError"),
        ({"json": {"nothing": "of use"}}, "KeyError"),
        ({"status_code": 502, "text": ""}, "502 Bad Gateway"),
        ({"status_code": 404, "json": {"error": "Realm does not exist"}}, "404 Not Found"),
    ],
)
async def test_responses_that_keycloak_would_not_give(
    keycloak: respx.MockRouter, answer: dict[str, Any], words: str
) -> None:
    keycloak.get(DISCOVERY).respond(**answer)

    finding = await examine_issuer(SETTINGS)

    assert finding.level is Grade.FAILED
    assert words in finding.detail
    assert "KEYCLOAK_URL" in finding.advice


async def test_keycloak_is_unavailable(keycloak: respx.MockRouter) -> None:
    keycloak.get(DISCOVERY).mock(side_effect=httpx.ConnectError("refused"))

    assert (await examine_issuer(SETTINGS)).level is Grade.FAILED


@pytest.mark.parametrize(
    ("answer", "level"),
    [
        (httpx.Response(403), Grade.OK),
        (httpx.Response(200), Grade.FAILED),
        (httpx.Response(502), Grade.WARNING),
        (httpx.ConnectError("refused"), Grade.WARNING),
    ],
)
async def test_a_write_to_the_public_store(
    keycloak: respx.MockRouter, answer: httpx.Response | Exception, level: Grade
) -> None:
    keycloak.put(host="files.example.com", scheme="https").mock(side_effect=[answer])

    found = await examine_public_store(
        SETTINGS.model_copy(update={"minio_public_endpoint": "https://files.example.com"})
    )

    assert found.level is level


@pytest.mark.parametrize(("usage", "warns"), [(None, False), ((87, 97), False), ((88, 97), True), ((18, 22), True)])
async def test_few_free_connections_are_a_warning(tmp_path, usage, warns):
    world = World(tmp_path)
    world.images.connection_usage = AsyncMock(return_value=usage)

    [found] = await examine(world.ports, 30, without={*ADVICE, "queue"} - {"database"})

    assert (found.level, "max_connections" in found.advice) == (Grade.WARNING if warns else Grade.OK, warns)
