"""What the doctor says of a source's origin."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from cli.server.doctor.examine_origin import examine_origin
from cli.server.doctor.finding import Grade
from common.domain.sources.source import Source
from common.errors import OriginFailed, OriginRefused
from common.ports.origin import NO_SUCH_FILE
from tests.support.by_path.origins import FakeOrigin

NO_COPIES = AsyncMock(sample_copies=AsyncMock(return_value=[]))


def shop(origin="https://example.com/", **fields):
    return Source(name="shop", owner="owner", key_prefix="shop/", origin=origin, **fields)


@pytest.mark.parametrize(("fallback", "level"), [(None, Grade.OK), ("a.png", Grade.OK), ("b.png", Grade.WARNING)])
async def test_an_origin_that_responds_should_have_the_fallback(fallback, level):
    assert (await examine_origin(shop(fallback=fallback), FakeOrigin({"a.png": b""}), NO_COPIES, 5)).level is level


@pytest.mark.parametrize(
    ("origin", "reason", "level", "advised"),
    [
        ("/photos/", "the folder /photos is empty", Grade.FAILED, "mounted"),
        ("s3://old/", "status 403 without an S3 error", Grade.FAILED, "endpoint"),
        ("https://example.com/", "[SSL: CERTIFICATE_VERIFY_FAILED]", Grade.FAILED, "TLS_CA_FILE"),
    ],
)
async def test_a_failure_comes_with_advice(origin, reason, level, advised):
    found = await examine_origin(
        shop(origin), AsyncMock(check=AsyncMock(side_effect=OriginFailed(reason))), NO_COPIES, 5
    )

    assert (found.level, reason in found.detail, advised in found.advice) == (level, True, True)


@pytest.mark.parametrize(
    ("origin", "kind", "level", "advised"),
    [
        ("s3://old/", "403", Grade.FAILED, "s3:ListBucket"),
        ("https://example.com/", "403", Grade.WARNING, "firewall"),
        ("https://example.com/", "html", Grade.WARNING, "login"),
        ("https://example.com/", "redirect", Grade.FAILED, "IMPORT_HOSTS"),
    ],
)
async def test_a_refusal_of_a_missing_path_comes_with_advice(origin, kind, level, advised):
    found = await examine_origin(
        shop(origin), AsyncMock(check=AsyncMock(side_effect=OriginRefused(kind, "why"))), NO_COPIES, 5
    )

    assert (found.level, "only for missing files" in found.advice, advised in found.advice) == (level, True, True)


async def test_a_file_for_a_missing_path_is_a_warning():
    assert (
        await examine_origin(shop(), FakeOrigin({NO_SUCH_FILE: b"placeholder"}), NO_COPIES, 5)
    ).level is Grade.WARNING


async def test_a_silent_origin_has_failed():
    found = await examine_origin(shop(), AsyncMock(check=asyncio.Event().wait), NO_COPIES, 0.01)

    assert (found.level, found.detail) == (Grade.FAILED, "https://example.com/: no response in 0.01 s")


async def test_advice_on_a_login_does_not_depend_on_the_reasons_words():
    origin = AsyncMock(check=AsyncMock(side_effect=OriginRefused("denied", "any words", needs_login=True)))

    assert "USER:PASSWORD" in (await examine_origin(shop(), origin, NO_COPIES, 5)).advice
