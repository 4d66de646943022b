"""Tries a source's origin for `image-processor doctor`, and says what to do if it fails."""

import asyncio
from contextlib import suppress

from cli.doctor.examine import Finding, Grade, advice_on
from common.domain.sources.source import Source
from common.errors import ImageNotFound, OriginFailed, OriginRefused
from common.ports.origin import NO_SUCH_FILE, Origin

_UNTIL_THEN = "Until then, deleted pictures stay visible."
# For each kind of OriginRefused. The check asks for a missing file, and some servers refuse only such requests.
_REFUSALS = {
    "403": (Grade.WARNING, "It refuses a request for a missing file. Make it respond with 404."),
    "html": (Grade.WARNING, "It sends a page for a missing file. Make it respond with 404."),
    "redirect": (Grade.FAILED, "Make the origin the address that it redirects to, or add that host to IMPORT_HOSTS."),
}
_BUCKET_REFUSAL = (
    Grade.FAILED,
    "Give the account s3:GetObject and s3:ListBucket there, or set access_key and secret_key.",
)


async def examine_origin(source: Source, origin: Origin, time_limit_seconds: float) -> Finding:
    try:
        async with asyncio.timeout(time_limit_seconds):
            await origin.check()
            with suppress(ImageNotFound):
                async with origin.open(NO_SUCH_FILE):
                    advice = (
                        "Make it respond with 404, and set a fallback. "
                        "If it redirects elsewhere, set `missing: [redirect]`."
                    )
                    return Finding(
                        level=Grade.WARNING, detail=f"{source.origin} sends a file for a missing path", advice=advice
                    )
            if source.fallback:
                async with origin.open(source.fallback):
                    pass
    except TimeoutError:
        return _failed(source, f"no response in {time_limit_seconds:g} s")
    except OriginRefused as error:
        return _refused(source, error)
    except OriginFailed as error:
        return _failed(source, error.reason, needs_login=error.needs_login)
    except ImageNotFound:
        advice = (
            f"Put it there, upload it with the key {source.key_prefix}{source.fallback}, "
            "or correct the source's fallback."
        )
        return Finding(
            level=Grade.WARNING, detail=f"{source.origin} doesn't have the fallback {source.fallback}", advice=advice
        )
    files = f"; it sends these files unchanged: {', '.join(sorted(source.files))}" if source.files else ""
    return Finding(detail=f"{source.origin} {'can be read' if source.is_folder else 'responds'}{files}")


def _refused(source: Source, error: OriginRefused) -> Finding:
    level, advice = _BUCKET_REFUSAL if source.is_bucket else _REFUSALS[error.kind]
    kinds = ", ".join(sorted({*source.missing, error.kind}))
    advice += f" Or, if it does so only for missing files, set `missing: [{kinds}]` for this source. {_UNTIL_THEN}"
    return Finding(level=level, detail=f"{source.origin}: {error.reason}", advice=advice)


def _failed(source: Source, reason: str, *, needs_login: bool = False) -> Finding:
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
