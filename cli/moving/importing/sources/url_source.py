"""A list of URLs as the source of an import: `url_lists.py` reads the list, and this module downloads its files."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path, PurePosixPath

import httpx

from cli.moving.importing.entry import BadFile, DownloadFailed, Entry, SilentHost
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.lists.url_lists import read_list
from cli.moving.importing.sources.downloads import content, get, write_chunks
from cli.moving.importing.sources.signed_urls import without_signature
from cli.moving.push.find_files import is_left_out
from common.domain.retry_after import asked_seconds
from image_processor_client.proxies import BUSY

DOWNLOAD_SECONDS = 300
# The pauses before the second and the third attempt, unless the server asks for a longer pause.
PAUSES_SECONDS = (0.5, 2.0)
LONGEST_PAUSE_SECONDS = 60
RETRIED_STATUSES = (408, 500, *BUSY)


@dataclass(frozen=True, slots=True)
class _FailedDownload:
    """A failed attempt to download a file. `retry_after` is the response's Retry-After header, or empty."""

    reason: str
    is_retryable: bool = True
    retry_after: str = ""
    is_silence: bool = False


@dataclass(frozen=True, slots=True)
class UrlList:
    """A file that lists the pictures' URLs."""

    path: Path
    options: ListOptions
    http: httpx.AsyncClient
    exclude: Sequence[str]
    max_bytes: int

    async def entries(self) -> AsyncGenerator[Entry]:
        for entry in read_list(self.path, self.options):
            if not is_left_out(PurePosixPath(entry.key), self.exclude, skip_ignored=False):
                yield entry

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        """Downloads the entry's URL to `scratch`, and retries after a temporary failure. Raises BadFile."""
        outcome = await self._download(entry.address, scratch)
        for pause_seconds in PAUSES_SECONDS:
            if isinstance(outcome, Path) or not outcome.is_retryable:
                break
            retry_after_seconds = min(asked_seconds(outcome.retry_after, datetime.now(UTC)), LONGEST_PAUSE_SECONDS)
            await asyncio.sleep(max(pause_seconds, retry_after_seconds))
            outcome = await self._download(entry.address, scratch)
        if isinstance(outcome, _FailedDownload):
            kind = SilentHost if outcome.is_silence else DownloadFailed
            is_closed = entry.private or not entry.window.contains(datetime.now(UTC))
            advice = ". The picture isn't public now, so the list may need a signed URL for it." if is_closed else ""
            raise kind(f"The download failed: {outcome.reason}{advice}")
        return outcome

    async def _download(self, url: str, target: Path) -> Path | _FailedDownload:
        """Makes one attempt. Raises BadFile for a wrong URL and a download that takes too long."""
        try:
            async with asyncio.timeout(DOWNLOAD_SECONDS), get(self.http, url) as response:
                if response.status_code == httpx.codes.OK:
                    return await write_chunks(content(response), target, self.max_bytes)
                return _FailedDownload(
                    f"{response.status_code} {response.reason_phrase}",
                    is_retryable=response.status_code in RETRIED_STATUSES,
                    retry_after=response.headers.get("Retry-After", ""),
                )
        except httpx.TransportError as error:
            is_silence = isinstance(error, httpx.TimeoutException)
            return _FailedDownload(str(error) or type(error).__name__, is_silence=is_silence)
        except TimeoutError:
            raise DownloadFailed(f"The download took more than {DOWNLOAD_SECONDS} seconds.") from None
        except (httpx.HTTPError, httpx.InvalidURL, ValueError, OverflowError, ExceptionGroup) as error:
            # httpx leaves some mistakes in hosts and ports to the libraries below it.
            raise BadFile(f"The download failed; check the URL: {error}") from None

    async def fingerprint(self, entry: Entry) -> str:
        """Asks no server, so that a repeated import costs the old site nothing."""
        return f"{entry.version} {without_signature(entry.address)}"
