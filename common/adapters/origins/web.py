"""An origin on a web server.

The origin consists of the files below one URL, its *prefix*. The operator has named this server, so it may have a
private address, and its connections are reused. A redirect that leaves the prefix isn't trusted that far. It follows
the rules for *imports*, which are uploads by URL: only to the allowed hosts, and without the origin's password.

A *validator* tells whether a file has changed. It consists of a hash of the file's URL and the file's ETag or
date, as in `1c291ca3 etag "abc"`.
"""

import math
import re
import zlib
from base64 import b64encode
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection
from contextlib import AbstractAsyncContextManager, AsyncExitStack, aclosing, asynccontextmanager
from functools import cached_property, partial
from http import HTTPStatus
from pathlib import Path
from urllib.parse import quote

import httpcore
from aiohttp import ClientError, ClientResponse, ClientSession, ClientTimeout, DummyCookieJar
from aiohttp.http import HttpProcessingError
from yarl import URL

from common.adapters.compression import decompressed, is_compressed
from common.adapters.http_retries import HttpRetries
from common.adapters.origins import ask_for_missing_file, is_outage, refusal, time_limit
from common.adapters.origins.connector import OriginConnector
from common.adapters.origins.http_parts import HTML, open_part, read_beginning, with_beginning
from common.adapters.origins.outages import LOGIN_CODES, check_not_challenged
from common.adapters.origins.proxy import proxy_for
from common.adapters.origins.url_prefix import is_within, path_or_name, resolved_path
from common.adapters.slow_line import Line
from common.adapters.web.downloads import HEADERS, MAX_REDIRECTS, REDIRECTS, HttpDownloader, Response, target_of
from common.domain.sources.source import NO_PICTURE
from common.errors import AddressRefused, ImageNotFound, ImportFailed, OriginFailed, OriginRefused
from common.formats.sniffing import sniff
from common.ports.origin import FilePart, OriginFile, PartRequest
from common.ports.web_client import ResponseHead, declared_bytes
from common.runtime.connections import trusting_also

# Returns the additional headers for a request to a URL.
_HeadersFor = Callable[[str], dict[str, str]]

# The headers that say whether a file has changed, in order of preference. A usable value is short printable ASCII.
_VALIDATOR_HEADERS = ("etag", "last-modified")
_USABLE_VALIDATOR = re.compile(r"[ -~]{1,200}")

_FILE_STATUSES = (HTTPStatus.OK, HTTPStatus.NON_AUTHORITATIVE_INFORMATION)
_PART_STATUSES = (*_FILE_STATUSES, HTTPStatus.PARTIAL_CONTENT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
# 429 isn't retried, because a site that limits our requests should get no more of them.
_RETRIED_STATUSES = (408, 500, 502, 503, 504)
_S3_LOGIN_STATUSES = (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN)
# Finds `ExpiredToken` in `<Error><Code>ExpiredToken</Code>`.
_S3_ERROR_CODE = re.compile(r"<Error\b[^>]*>\s*<Code>(\w+)</Code>")

_NETWORK_ERRORS = (ClientError, HttpProcessingError, httpcore.NetworkError, httpcore.ProtocolError, OSError)
# Matches `user:secret@` and `?token=1` in `https://user:secret@host/a.jpg?token=1`.
_LOGIN_OR_QUERY = re.compile(r"(?<=//)[^/ ]*@|\?[^ ']*")
# Many sites have a longer Content-Security-Policy than aiohttp allows by default.
_MAX_HEADER_BYTES = 64 * 1024


class WebOrigin:
    """Implements the port `Origin` for a web server.

    Args:
        prefix: A percent-encoded URL that ends with a slash.
        login: A user and password, for basic authentication.
        import_hosts: The hosts outside the origin to which a redirect may lead.
        missing: The kinds of refusal that count as a missing file, such as "403".
        is_private_path: Tells whether a decoded path belongs to a private source, so that no redirect may lead there.
    """

    def __init__(
        self,
        prefix: str,
        time_limit_seconds: float,
        login: tuple[str, str] | None = None,
        import_hosts: Collection[str] = (),
        ca_file: Path | None = None,
        *,
        missing: Collection[str] = (),
        is_private_path: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._prefix = prefix
        self._time_limit_seconds = time_limit_seconds
        self._ca_file = ca_file
        self._refusals_as_missing = missing
        self._is_private_path = is_private_path
        self._throttle = Line(time_limit_seconds)
        # The importer needs no time limit, because this class sets its own.
        self._importer = HttpDownloader(import_hosts, math.inf, ca_file)

        self._headers = dict(HEADERS)
        if login:
            credentials = b64encode(":".join(login).encode()).decode()
            self._headers["Authorization"] = f"Basic {credentials}"

    @cached_property
    def _session(self) -> ClientSession:
        tls = trusting_also(self._ca_file) if self._prefix.startswith("https://") else True
        return ClientSession(
            connector=OriginConnector(tls),
            timeout=ClientTimeout(total=None),
            proxy=proxy_for(self._prefix),
            auto_decompress=False,
            cookie_jar=DummyCookieJar(),
            max_field_size=_MAX_HEADER_BYTES,
        )

    @cached_property
    def _retries(self) -> HttpRetries:
        return HttpRetries(self._session, _RETRIED_STATUSES, self._time_limit_seconds)

    async def close(self) -> None:
        await self._importer.close()
        if "_session" in vars(self):  # The session is created on first use.
            await self._session.close()

    @asynccontextmanager
    async def open(self, path: str, validator: str = "", target: str = "") -> AsyncIterator[OriginFile | None]:
        """Yields the whole file, or None if the file still has this `validator`.

        A `target` is a percent-encoded path and query, which is requested in place of `path`.
        """
        url = self._url_of(path, target)
        async with (
            self._throttle.slot(),
            time_limit(self._time_limit_seconds),
            self._get(url, partial(_conditional_headers, validator)) as response,
            AsyncExitStack() as stack,
        ):
            yield await self._file_if_changed(url, validator, response, stack)

    def open_part(self, request: PartRequest) -> AbstractAsyncContextManager[FilePart]:
        return open_part(partial(self._get_part, request), request, self._time_limit_seconds)

    async def resolve(self, path: str) -> str:
        return path

    async def has_folder(self, path: str) -> bool:
        return False  # HTTP has no way to ask for a folder.

    async def check(self) -> None:
        await ask_for_missing_file(self)

    # ---- Reading responses

    async def _file_if_changed(
        self, url: str, known_validator: str, response: Response, stack: AsyncExitStack
    ) -> OriginFile | None:
        """Returns the file in the response to `url`, or None if it is unchanged. `stack` closes the file's chunks."""
        head = response.head
        if head.status == HTTPStatus.NOT_MODIFIED and _was_conditional(known_validator, response.url):
            return None
        self._check_status(head.status, _FILE_STATUSES)

        validator = _validator_of(response)
        is_unchanged = bool(validator) and validator == known_validator
        # An error page that replaces a deleted file may have the same date. So an equal validator isn't trusted if the
        # response is declared as HTML, and the body is inspected below.
        if is_unchanged and not _is_declared_html(head):
            return None

        chunks = await stack.enter_async_context(aclosing(_read_body(response, self._throttle.meter())))
        size_bytes = declared_bytes(head)
        if is_compressed(head.headers.get("content-encoding", "")):
            chunks = await stack.enter_async_context(aclosing(decompressed(chunks)))
            size_bytes = None

        beginning = await read_beginning(chunks)
        if _is_html(head, beginning):
            was_redirected = response.url != url
            kind = "redirect" if was_redirected and "redirect" in self._refusals_as_missing else "html"
            raise refusal(kind, "it responds with a page of HTML", self._refusals_as_missing)
        if is_unchanged:
            return None

        chunks = await stack.enter_async_context(aclosing(with_beginning(beginning, chunks)))
        return OriginFile(validator, size_bytes, chunks)

    @asynccontextmanager
    async def _get_part(
        self, request: PartRequest, headers: dict[str, str]
    ) -> AsyncIterator[tuple[ResponseHead, AsyncIterator[bytes]]]:
        """Sends one request for `open_part`, and checks that its redirects lead to an allowed file."""
        url = self._url_of(request.path, request.target)
        async with self._get(url, lambda _: headers) as response:
            self._check_status(response.head.status, _PART_STATUSES)
            if not request.allows(path_or_name(response.url, self._prefix)):
                raise ImageNotFound(NO_PICTURE)

            async with aclosing(_read_body(response)) as chunks:
                yield response.head, chunks

    def _check_status(self, status: int, expected: Collection[int]) -> None:
        if status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            raise ImageNotFound(NO_PICTURE)

        reason = f"it responds with the status {status}"
        if status == HTTPStatus.FORBIDDEN:
            raise refusal("403", reason, self._refusals_as_missing)
        if is_outage(status):
            raise OriginFailed(reason)
        if status not in expected:
            raise OriginRefused("denied", reason, needs_login=status == HTTPStatus.UNAUTHORIZED)

    # ---- Sending requests and following redirects

    def _url_of(self, path: str, target: str) -> str:
        return self._prefix + (target or quote(path))

    @asynccontextmanager
    async def _get(self, url: str, headers_for: _HeadersFor) -> AsyncIterator[Response]:
        """Yields the response to a request. Raises OriginFailed for one that says nothing about the file."""
        async with self._follow_redirects(url, headers_for) as response:
            check_not_challenged(response.head.headers)
            # A query holds the visitor's own credentials. Once those have expired, the copy must not be shown.
            if "?" not in url:
                await _check_bucket_accepts_login(response)
            yield response

    @asynccontextmanager
    async def _follow_redirects(self, url: str, headers_for: _HeadersFor) -> AsyncIterator[Response]:
        """Sends a request, follows its redirects, and yields the last response."""
        for _ in range(1 + MAX_REDIRECTS):
            async with await self._request(url, headers_for(url)) as response:
                head = _head_of(response)
                is_redirect = head.status in REDIRECTS and "location" in head.headers
                if not is_redirect:
                    yield Response(url, head, response.content.iter_any())
                    return

            url = self._redirect_target(url, head.headers["location"])
            if not is_within(url, self._prefix):
                async with self._get_outside_origin(url, headers_for) as outside_response:
                    yield outside_response
                return

        raise OriginRefused("denied", f"it redirects more than {MAX_REDIRECTS} times")

    async def _request(self, url: str, extra_headers: dict[str, str]) -> ClientResponse:
        # Pass the headers with each request. aiohttp also sends a session's default headers to the proxy, which would
        # reveal the origin's password.
        headers = self._headers | extra_headers

        async def send(_is_last: bool) -> ClientResponse:
            # Without `encoded`, yarl would decode parts of the path.
            return await self._session.get(URL(url, encoded=True), headers=headers, allow_redirects=False)

        try:
            return await self._retries.request(send)
        except _NETWORK_ERRORS as error:
            raise _origin_failure(error) from error

    def _redirect_target(self, url: str, location: str) -> str:
        """Returns the absolute URL to which the response to `url` redirects."""
        try:
            target = target_of(url, location).partition("#")[0]
        except (AddressRefused, ImportFailed) as error:
            raise self._redirect_error(url, error) from None
        self._check_not_private(target)
        return target

    @asynccontextmanager
    async def _get_outside_origin(self, url: str, headers_for: _HeadersFor) -> AsyncIterator[Response]:
        """Follows a redirect that leaves the origin, under the rules for imports."""
        if "redirect" in self._refusals_as_missing:
            raise ImageNotFound(NO_PICTURE)

        try:
            self._importer.check(url)
            async with self._importer.get(url, self._prefix, headers_for) as response:
                self._check_not_private(response.url)
                yield response
        except (AddressRefused, ImportFailed) as error:
            raise self._redirect_error(url, error) from None

    def _redirect_error(self, url: str, error: AddressRefused | ImportFailed) -> Exception:
        reason = f"it redirects out of the origin, to {_without_secrets(url)}: {error.detail}"
        if isinstance(error, AddressRefused):
            return refusal("redirect", reason, self._refusals_as_missing)
        return OriginFailed(reason)

    def _check_not_private(self, url: str) -> None:
        """Raises ImageNotFound if a redirect leads into a private source, by whatever scheme or port."""
        path = resolved_path(url, self._prefix)
        if path is not None and self._is_private_path(path):
            raise ImageNotFound(NO_PICTURE)


def _head_of(response: ClientResponse) -> ResponseHead:
    headers = {name.decode("latin-1").lower(): value.decode("latin-1").strip() for name, value in response.raw_headers}
    return ResponseHead(response.status, headers)


async def _read_body(response: Response, note_progress: Callable[[], None] = lambda: None) -> AsyncGenerator[bytes]:
    """Yields the chunks of a response. Raises OriginFailed after a network error."""
    try:
        async for chunk in response.body:
            note_progress()
            yield chunk
    except _NETWORK_ERRORS as error:
        raise _origin_failure(error) from error


async def _check_bucket_accepts_login(response: Response) -> None:
    """Looks for a bucket's error about credentials or a clock, which a CDN passes on. Raises OriginFailed for one.

    It may read the body, but only that of a response without the file.
    """
    head = response.head
    if head.status not in _S3_LOGIN_STATUSES or "xml" not in head.headers.get("content-type", "").lower():
        return
    async with aclosing(_read_body(response)) as chunks:
        beginning = await read_beginning(chunks)
    code = _S3_ERROR_CODE.search(beginning.decode("latin-1"))
    if code and code[1] in LOGIN_CODES:
        raise OriginFailed(f"the bucket behind it responds with {code[1]}")


def _is_html(head: ResponseHead, beginning: bytes) -> bool:
    """Whether a response is a page of HTML. Some scripts send pictures as text/html, so the bytes decide."""
    if HTML.match(beginning):
        return True
    return _is_declared_html(head) and sniff(beginning) is None


def _is_declared_html(head: ResponseHead) -> bool:
    return "html" in head.headers.get("content-type", "").lower()


# ---- Validators


def _validator_of(response: Response) -> str:
    """Returns the file's validator, or an empty string if the response has no usable ETag or date.

    The validator includes a hash of the final URL. If a redirect later leads to another file with the same date, the
    validator still changes.
    """
    for name in _VALIDATOR_HEADERS:
        value = response.head.headers.get(name, "")
        if _USABLE_VALIDATOR.fullmatch(value):
            return f"{_url_digest(response.url)} {name} {value}"
    return ""


def _conditional_headers(validator: str, url: str) -> dict[str, str]:
    """Returns the header that asks whether the file at this URL still has the validator's ETag.

    If-Modified-Since is never sent. A server that replaces a deleted file with an older error page would respond with
    304, and the deletion would go unnoticed.
    """
    match validator.split(" ", 2):
        case [digest, "etag", value] if digest == _url_digest(url):
            return {"If-None-Match": value}
    return {}


def _was_conditional(validator: str, url: str) -> bool:
    """Whether the request to this URL has carried the validator. Otherwise a 304 says nothing about the file."""
    return bool(_conditional_headers(validator, url))


def _url_digest(url: str) -> str:
    """Returns a short hash of the URL. It leaves out the query, which in a signed URL changes every time."""
    without_query = url.partition("?")[0]
    return f"{zlib.crc32(without_query.encode()):08x}"


# ---- Messages without secrets


def _origin_failure(error: Exception) -> OriginFailed:
    """Translates a network error, and removes the login and the query from any URL in its text.

    The error's `repr` isn't used, because aiohttp's would show the request's headers, with the password.
    """
    one_line = " ".join(f"{type(error).__name__}: {error}".split())[:2000]
    return OriginFailed(_LOGIN_OR_QUERY.sub("", one_line)[:500])


def _without_secrets(url: str) -> str:
    """Returns the beginning of a URL, without its login and its query."""
    without_query = url.partition("?")[0][:2000]
    return re.sub(r"//[^/]*@", "//", without_query)[:200]
