"""Examines a source's origin, and says what to do if it fails.

A source is a named place from which the service fetches pictures, and its origin is the web server, bucket or folder
behind it. A source's fallback is the picture that visitors get in place of a missing one.

An origin should respond to a missing file with 404. Some origins refuse the request instead, with 403, a web page or a
redirect. Such a refusal is harmless if the origin sends the files that it does have, but it looks the same as a
firewall that blocks everything. To tell the two apart, the examination also requests a sample of the files that the
origin has delivered recently.
"""

import asyncio
from typing import TYPE_CHECKING

from cli.server.doctor.advice import advice_on
from cli.server.doctor.finding import Finding, Grade
from common.domain.sources.source import Source
from common.errors import ImageNotFound, OriginFailed, OriginRefused, Unavailable
from common.ports.origin import NO_SUCH_FILE, Origin
from common.usecases.detect_firewall import Sample, longest_lookback, sample_origin

if TYPE_CHECKING:
    from common.adapters.sql.sources.paths import PathStore

_FIREWALL_ADVICE = (
    "Look for a firewall, a changed password or lost permissions. "
    "Visitors get the copies for up to a day, and then 404 until the origin shows the files again."
)
# The grade and the advice for each kind of OriginRefused. They apply if the origin has sent no file of the sample.
_VERDICT_BY_REFUSAL = {
    "403": (Grade.WARNING, "It refuses a request for a missing file. Check that no firewall refuses its pictures too."),
    "html": (Grade.WARNING, "It sends a page for a missing file. Check that it needs no login for its pictures."),
    "redirect": (Grade.FAILED, "Make the origin the address that it redirects to, or add that host to IMPORT_HOSTS."),
}
_BUCKET_VERDICT = (
    Grade.FAILED,
    "Give the account s3:GetObject and s3:ListBucket there, or set access_key and secret_key.",
)


async def examine_origin(source: Source, origin: Origin, paths: PathStore, time_limit_seconds: float) -> Finding:
    try:
        async with asyncio.timeout(time_limit_seconds):
            fault = await _find_fault(source, origin, paths)
    except TimeoutError:
        return _failure_finding(source, f"no response in {time_limit_seconds:g} s")
    except OriginFailed as error:
        return _failure_finding(source, error.reason, needs_login=error.needs_login)
    except ImageNotFound:  # The fallback is the only file that must exist.
        return _missing_fallback_finding(source)
    if fault:
        return fault

    detail = f"{source.origin} can be read" if source.is_folder else f"{source.origin} responds"
    if source.files:  # These are the kinds of files that the source passes through without processing.
        detail += f"; it sends these files unchanged: {', '.join(sorted(source.files))}"
    return Finding(detail=detail)


async def _find_fault(source: Source, origin: Origin, paths: PathStore) -> Finding | None:
    """Returns the origin's first fault, if it has one.

    Raises OriginFailed, or ImageNotFound if the source's fallback picture is missing.
    """
    refusal = await _refusal_of_missing_file(origin)
    sample = await _sample_recent_files(source, origin, paths)
    if sample.is_firewall():
        reason = next(iter(sample.refused.values()))
        detail = f"{source.origin} refuses files that it has shown lately: {reason}"
        return Finding(level=Grade.FAILED, detail=detail, advice=_FIREWALL_ADVICE)
    if refusal and not sample.shows_a_file:
        return _refusal_finding(source, refusal)
    if await _sends_file_for_missing_path(origin):
        advice = "Make it respond with 404, and set a fallback. If it redirects elsewhere, set `missing: [redirect]`."
        return Finding(level=Grade.WARNING, detail=f"{source.origin} sends a file for a missing path", advice=advice)
    if source.fallback:
        await _open_fallback(origin, source.fallback)
    return None


async def _sample_recent_files(source: Source, origin: Origin, paths: PathStore) -> Sample:
    try:
        return await sample_origin(paths, origin, source, longest_lookback(source))
    except Unavailable:
        # The recent paths are in the database. Its own examination reports the outage, so go on with an empty sample.
        return Sample(shows_a_file=False, refused={})


async def _sends_file_for_missing_path(origin: Origin) -> bool:
    """Returns whether the origin answers a path that can't exist with a file, such as a placeholder picture."""
    try:
        async with origin.open(NO_SUCH_FILE):
            return True
    except ImageNotFound, OriginRefused:
        return False


def _missing_fallback_finding(source: Source) -> Finding:
    key = f"{source.key_prefix}{source.fallback}"
    return Finding(
        level=Grade.WARNING,
        detail=f"{source.origin} doesn't have the fallback {source.fallback}",
        advice=f"Put it there, upload it with the key {key}, or correct the source's fallback.",
    )


async def _refusal_of_missing_file(origin: Origin) -> OriginRefused | None:
    """Requests a file that doesn't exist, and returns the origin's refusal. Returns None for a proper 404."""
    try:
        await origin.check()
    except OriginRefused as error:
        return error
    return None


async def _open_fallback(origin: Origin, path: str) -> None:
    """Checks that the fallback picture exists. Raises ImageNotFound, also for a refusal, and OriginFailed."""
    try:
        async with origin.open(path):
            pass
    except OriginRefused:
        raise ImageNotFound from None


def _refusal_finding(source: Source, error: OriginRefused) -> Finding:
    """Reports an origin that refuses a missing file, and hasn't proved that it sends existing files."""
    if error.kind not in _VERDICT_BY_REFUSAL:
        return _failure_finding(source, error.reason, needs_login=error.needs_login)
    level, advice = _BUCKET_VERDICT if source.is_bucket else _VERDICT_BY_REFUSAL[error.kind]
    advice += " If it responds so only for missing files, this check passes once a visitor has got a picture."
    return Finding(level=level, detail=f"{source.origin}: {error.reason}", advice=advice)


def _failure_finding(source: Source, reason: str, *, needs_login: bool = False) -> Finding:
    """Reports an origin that can't be read, with advice that suits its kind and the reason."""
    if source.is_folder:
        advice = "Is the folder mounted here, with files that this user may read? Gateways need it, and workers don't."
        return Finding(level=Grade.FAILED, detail=reason, advice=advice)
    if needs_login:
        advice = "Put the right user and password into the origin, as in https://USER:PASSWORD@HOST/PREFIX/."
    elif "NoSuchBucket" in reason:  # S3's code
        advice = "Check the bucket's name. If it isn't at MINIO_ENDPOINT, set the source's endpoint and keys."
    elif source.is_bucket:
        advice = (
            "Is the store running? "
            "Check the source's endpoint, region and keys; by default they are the object store's."
        )
    else:
        advice = "Is the web server running, and can this machine reach it at the source's origin?"
    return Finding(level=Grade.FAILED, detail=f"{source.origin}: {reason}", advice=advice_on(reason) or advice)
