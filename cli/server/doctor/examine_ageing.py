"""Warns of faults that come with time: keys and certificates that expire, paused webhooks, a changed collation."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Iterable
from datetime import UTC, datetime, timedelta

from cli.messages import counted
from cli.server.doctor.certificates import Endpoint, read_certificate
from cli.server.doctor.finding import Finding, Grade
from common.domain.accounts.api_key import ApiKey
from common.ports import Ports

# How long before an expiry the warning begins.
WARNING_PERIOD = timedelta(days=14)
# A key counts as in use if it was used within this time, which is long enough to include a monthly job.
RECENT_USE = timedelta(days=31)
_REPLACE_KEY_ADVICE = (
    "Make another key for that account and role with `image-processor keys add`, and give it to the application."
)
_MOVE_WEBHOOKS_ADVICE = (
    "Check the URLs in `image-processor webhooks list`, "
    'and hand each webhook over: PATCH it with {"enabled": true} and the new key.'
)


def _expires_soon(start: datetime, end: datetime, now: datetime) -> bool:
    """Returns whether something that is valid from `start` to `end` has expired, or is about to.

    The warning period is at most a fifth of the lifetime. Otherwise a certificate that is valid for only five days,
    and renewed automatically, would always cause a warning.
    """
    return end - now <= min(WARNING_PERIOD, (end - start) / 5)


async def examine_ageing(ports: Ports, endpoints: Iterable[Endpoint], time_limit_seconds: float) -> list[Finding]:
    """Returns a warning for each such fault, and an empty list if all is well.

    `endpoints` are the TLS servers whose certificates to check. A check that fails or times out is skipped.
    """

    async def findings_or_nothing(examination: Awaitable[list[Finding]]) -> list[Finding]:
        try:
            return await asyncio.wait_for(examination, time_limit_seconds)
        except Exception:  # noqa: BLE001 - the service's own examination reports its failure, and decides the exit code
            return []

    examinations = [
        _check_api_keys(ports),
        _check_paused_webhooks(ports),
        _check_collation(ports),
        _check_search_index(ports),
        *map(_check_certificate, endpoints),
    ]
    results = await asyncio.gather(*map(findings_or_nothing, examinations))
    return [warning for warnings in results for warning in warnings]


async def _check_api_keys(ports: Ports) -> list[Finding]:
    """Warns of each API key that is in use and expires soon."""
    now = datetime.now(UTC)
    findings = []
    webhooks = await ports.webhooks.webhooks_of(None)  # of all owners
    webhook_counts = Counter(webhook.key_hash for webhook in webhooks if webhook.enabled)
    for key in await ports.api_keys.all_api_keys():
        if key.expires_at is None or key.expires_at <= now:
            continue
        webhook_count = webhook_counts[key.secret_hash]
        uses = _signs_of_use(key, webhook_count, now)
        if uses and _expires_soon(key.created_at, key.expires_at, now):
            detail = f"{key.name} (account {key.account}, {', '.join(uses)}) {_expiry_text(key.expires_at, now)}"
            advice = f"{_REPLACE_KEY_ADVICE} {_MOVE_WEBHOOKS_ADVICE}" if webhook_count else _REPLACE_KEY_ADVICE
            findings.append(Finding(what="API key", level=Grade.WARNING, detail=detail, advice=advice))
    return findings


def _signs_of_use(key: ApiKey, webhook_count: int, now: datetime) -> list[str]:
    """Returns phrases that show that the key is in use, such as "used by 2 webhooks". An unused key has none."""
    uses = []
    if key.last_used_on is not None and now.date() - key.last_used_on <= RECENT_USE:
        uses.append(f"last used on {key.last_used_on}")
    if webhook_count:
        uses.append(f"used by {counted(webhook_count, 'webhook')}")
    return uses


async def _check_paused_webhooks(ports: Ports) -> list[Finding]:
    """Warns of each webhook that has stopped because the API key with which it was made is no longer valid."""
    advice = f"If that key has leaked, delete its webhooks. If not, they can go on. {_MOVE_WEBHOOKS_ADVICE}"
    findings = []
    for webhook in await ports.webhooks.webhooks_of(None):
        if webhook.enabled and webhook.paused:
            detail = f"{webhook.id} is paused, because the API key {webhook.key_name} was revoked or has expired"
            findings.append(Finding(what="webhook", level=Grade.WARNING, detail=detail, advice=advice))
    return findings


async def _check_certificate(endpoint: Endpoint) -> list[Finding]:
    certificate = await read_certificate(endpoint)
    now = datetime.now(UTC)
    if not certificate or not _expires_soon(certificate.not_valid_before_utc, certificate.not_valid_after_utc, now):
        return []
    detail = f"the certificate of {endpoint} {_expiry_text(certificate.not_valid_after_utc, now)}"
    advice = "Renew it, and make that service load it. If its CA changes, first add the new one to TLS_CA_FILE."
    return [Finding(what="certificate", level=Grade.WARNING, detail=detail, advice=advice)]


def _expiry_text(end: datetime, now: datetime) -> str:
    return f"{'expires' if now < end else 'expired'} on {end:%Y-%m-%d at %H:%M} UTC"


async def _check_collation(ports: Ports) -> list[Finding]:
    """Warns if PostgreSQL sorts text differently than when its indexes were built, as after a system upgrade."""
    names = await ports.health.databases_with_changed_collation()
    if not names:
        return []
    name, *others = names
    detail = "PostgreSQL's library for sorting text has changed, so indexes may miss rows"
    advice = (
        f"In that database, as its owner, run `REINDEX DATABASE CONCURRENTLY {name}`, "
        f"and then `ALTER DATABASE {name} REFRESH COLLATION VERSION`."
    )
    if others:
        advice += f" Do the same in the server's other databases, each with its own name: {', '.join(others)}."
    return [Finding(what="collation", level=Grade.WARNING, detail=detail, advice=advice)]


async def _check_search_index(ports: Ports) -> list[Finding]:
    name = await ports.health.doubtful_search_index()
    if not name:
        return []
    detail = "the database has moved; if `pg_upgrade` did that, searches may miss words that aren't in ASCII"
    advice = (
        f"In that database, as its owner, run `REINDEX INDEX CONCURRENTLY {name}`. "
        "This warning ends with `image-processor claim-bucket`."
    )
    return [Finding(what="search index", level=Grade.WARNING, detail=detail, advice=advice)]
