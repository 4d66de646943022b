"""An origin in a bucket of MinIO, or of any store that speaks S3.

The origin consists of the objects below one prefix. An object's ETag is its validator, which tells whether it has
changed.
"""

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path
from urllib.parse import SplitResult, quote, unquote

from minio.credentials.credentials import Credentials

from common.adapters.compression import decompressed, is_compressed
from common.adapters.minio.addressing import base_url
from common.adapters.minio.client import S3Client
from common.adapters.minio.credentials import AwsCredentials, ConfiguredKeys
from common.adapters.minio.response import S3Response
from common.adapters.minio.retries import FAILURES, NO_OBJECT, ErrorResponse, TransientResponse, reason_of
from common.adapters.origins import ask_for_missing_file, is_outage, refusal, time_limit
from common.adapters.origins.http_parts import open_part
from common.adapters.origins.outages import LOGIN_CODES, check_not_challenged
from common.adapters.origins.proxy import proxy_for
from common.adapters.slow_line import Line
from common.domain.sources.source import NO_PICTURE
from common.errors import ImageNotFound, OriginFailed, OriginRefused, Unavailable
from common.ports.blob_store import CHUNK_BYTES
from common.ports.origin import FilePart, OriginFile, PartRequest
from common.ports.web_client import ResponseHead
from common.runtime.connections import trusting_also

# The error codes that mean a missing file. The last three say that the key is invalid, so no object can have it.
_MISSING_CODES = (NO_OBJECT, "KeyTooLongError", "XMinioInvalidObjectName", "XMinioInvalidResourceName")
# The version doesn't exist, is malformed, or marks a deletion.
_NO_VERSION_CODES = ("NoSuchVersion", "InvalidArgument", "MethodNotAllowed")
# The object is unchanged, or lacks the requested range.
_NO_BODY_STATUSES = (HTTPStatus.NOT_MODIFIED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
# A region such as `eu-west-1`. The store's response supplies it, and at AWS it becomes part of the host's name. So
# the pattern allows no dot or slash, with which a response could send the next request to another host.
_REGION = re.compile(r"[a-z0-9][a-z0-9-]{0,38}[a-z0-9]")


class S3Origin:
    """Implements the port `Origin` for a bucket.

    Args:
        keys: The access key and the secret key. With None, the credentials come from AWS's chain.
        location: The bucket and the prefix.
        excluded_prefixes: The prefixes in the bucket whose objects count as missing.
        missing: The kinds of refusal that count as a missing file, such as "403".
        is_own_store: The bucket is in the service's own store, which is never reached through a proxy.
    """

    def __init__(
        self,
        endpoint: str,
        keys: tuple[str, str] | None,
        region: str,
        location: tuple[str, str],
        time_limit_seconds: float,
        ca_file: Path | None = None,
        excluded_prefixes: Collection[str] = (),
        *,
        missing: Collection[str] = (),
        is_own_store: bool = True,
        addressing_style: str = "auto",
    ) -> None:
        self._url = base_url(endpoint, region, addressing_style)
        self._region = region
        self._bucket, self._prefix = location
        self._time_limit_seconds = time_limit_seconds
        self._excluded_prefixes = tuple(prefix.casefold() for prefix in excluded_prefixes)
        self._credentials_provider: ConfiguredKeys | AwsCredentials = (
            ConfiguredKeys(*keys) if keys else AwsCredentials(region, time_limit_seconds)
        )
        self._tls = trusting_also(ca_file) if self._url.is_https else None
        self._refusals_as_missing = missing
        self._throttle = Line(time_limit_seconds)
        self._is_own_store = is_own_store
        self._clients: dict[str, S3Client] = {}

    async def close(self) -> None:
        for client in list(self._clients.values()):
            await client.close()

    @asynccontextmanager
    async def open(self, path: str, validator: str = "", target: str = "") -> AsyncIterator[OriginFile | None]:
        """Yields the whole object, or None if its ETag is still `validator`. `_get_object` explains `target`."""
        condition = {"If-None-Match": validator} if validator else {}
        async with self._throttle.slot(), time_limit(self._time_limit_seconds):
            response = await self._get_object(path, target, condition)
            if response is None:
                yield None
                return

            async with response, aclosing(self._read_body(response, self._throttle.meter())) as chunks:
                # Require a length, because otherwise a broken connection would look like the end of the object.
                if response.status != HTTPStatus.OK or response.content_length is None:
                    raise OriginFailed(f"status {response.status} without a whole object of a known length")

                etag = response.headers.get("ETag", "")
                if is_compressed(response.headers.get("Content-Encoding", "")):
                    async with aclosing(decompressed(chunks)) as plain_chunks:
                        yield OriginFile(etag, None, plain_chunks)
                else:
                    yield OriginFile(etag, response.content_length, chunks)

    def open_part(self, request: PartRequest) -> AbstractAsyncContextManager[FilePart]:
        return open_part(partial(self._get_part, request), request, self._time_limit_seconds)

    async def resolve(self, path: str) -> str:
        return path

    async def has_folder(self, path: str) -> bool:
        # A bucket has no folders, so this lists one object below the path.
        prefix = quote(f"{self._prefix}{path}/", safe="")
        query = f"list-type=2&max-keys=1&prefix={prefix}"
        with suppress(OriginFailed, Unavailable, *FAILURES):
            async with time_limit(self._time_limit_seconds), await self._request("", query, {}) as response:
                return b"<Contents>" in await response.piece(CHUNK_BYTES)
        return False

    async def check(self) -> None:
        await ask_for_missing_file(self)

    @asynccontextmanager
    async def _get_part(
        self, request: PartRequest, headers: dict[str, str]
    ) -> AsyncIterator[tuple[ResponseHead, AsyncIterator[bytes]]]:
        """Sends one request for `open_part`. If the object lacks the range, this yields the whole object."""
        response = await self._get_object(request.path, request.target, headers)
        if response is None:
            response = await self._get_object(request.path, request.target, {})
        if response is None or response.content_length is None:
            raise OriginFailed("it responds without an object of a known length")

        async with response, aclosing(self._read_body(response)) as chunks:
            response_headers = {name.lower(): value for name, value in response.headers.items()}
            yield ResponseHead(response.status, response_headers), chunks

    async def _get_object(self, path: str, target: str, headers: dict[str, str]) -> S3Response | None:
        """Requests an object. Returns None for the statuses 304 (unchanged) and 416 (no such range).

        A `target` such as `a%20b.jpg?versionId=7` replaces `path`. It is percent-encoded, and may name a version.
        """
        target_path, _, query = target.partition("?")
        key = self._prefix + (unquote(target_path) or path)
        if self._is_excluded(key):
            raise ImageNotFound(NO_PICTURE)

        try:
            response = await self._request(key, query, headers)
        except Unavailable as error:
            raise OriginFailed(error.reason) from error
        except ErrorResponse as error:
            check_not_challenged(error.headers)
            if headers and error.status in _NO_BODY_STATUSES:
                return None
            is_version_missing = bool(query) and error.code in _NO_VERSION_CODES
            if error.code in _MISSING_CODES or is_version_missing:
                raise ImageNotFound(NO_PICTURE) from None
            raise self._to_origin_error(error) from error
        except FAILURES as error:
            raise OriginFailed(self._reason(error)) from error

        try:
            check_not_challenged(response.headers)  # AWS WAF's challenge has the status 202.
        except OriginFailed:
            response.close()
            raise
        return response

    def _is_excluded(self, key: str) -> bool:
        # A store on a Mac or on Windows may ignore case and repeated slashes, so `Raw//a` must match the prefix `raw/`.
        normal_key = re.sub("/+", "/", key).lstrip("/").casefold()
        return normal_key.startswith(self._excluded_prefixes)

    async def _request(self, key: str, query: str, headers: dict[str, str]) -> S3Response:
        """Sends a request. If the bucket turns out to be in another region, repeats it there and keeps that region.

        The new URL is built from the endpoint and the region's name. The response's `Location` is never followed, so
        that a response can't send signed requests to an arbitrary host.
        """
        region = self._region
        try:
            return await self._client_of(region).request("GET", self._object_url(region, key, query), headers)
        except ErrorResponse as error:
            if not error.region or error.region == region or not _REGION.fullmatch(error.region):
                raise
            region = error.region

        self._region = region
        return await self._client_of(region).request("GET", self._object_url(region, key, query), headers)

    def _object_url(self, region: str, key: str = "", query: str = "") -> SplitResult:
        address = self._url.build(method="GET", region=region, bucket_name=self._bucket, object_name=key)
        return address._replace(query=query)

    def _client_of(self, region: str) -> S3Client:
        if region not in self._clients:
            proxy = None if self._is_own_store else proxy_for(self._object_url(region).geturl())
            self._clients[region] = S3Client(
                region,
                self._credentials,
                self._time_limit_seconds,
                self._tls,
                proxy,
                is_origin=True,
                login=self._credentials_provider.login,
            )
        return self._clients[region]

    async def _credentials(self) -> Credentials:
        if isinstance(self._credentials_provider, ConfiguredKeys):
            return self._credentials_provider.retrieve()
        # AWS's chain may block on a request, so use a thread unless the credentials are already cached.
        if credentials := self._credentials_provider.retrieve_nowait():
            return credentials
        return await asyncio.to_thread(self._credentials_provider.retrieve)

    async def _read_body(
        self, response: S3Response, note_progress: Callable[[], None] = lambda: None
    ) -> AsyncGenerator[bytes]:
        """Yields the chunks of a response. Raises OriginFailed after a network error."""
        try:
            while chunk := await response.piece(CHUNK_BYTES):
                note_progress()
                yield chunk
        except FAILURES as error:
            raise OriginFailed(self._reason(error)) from error

    def _to_origin_error(self, error: ErrorResponse) -> Exception:
        """Returns the port's error for a response that is either a refusal or an outage."""
        reason = self._reason(error)
        if error.code == "AccessDenied":
            return refusal("403", reason, self._refusals_as_missing)
        if isinstance(error, TransientResponse) or is_outage(error.status) or error.code in LOGIN_CODES:
            return OriginFailed(reason)
        return OriginRefused("denied", reason)

    def _reason(self, error: Exception) -> str:
        return reason_of(error, self._region, "the source's region: ")[:500]
