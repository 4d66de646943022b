"""Sends the client's requests with a valid token, and turns error responses into exceptions.

A turn is the right to use one of a limited number of connections; see turns.py. retries.py repeats failed requests.
"""

import re
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Any, BinaryIO

import httpx

from image_processor_client.errors import Refused, WrongServer
from image_processor_client.files import Body
from image_processor_client.login import (
    KEY_PREFIX,
    KEY_VARIABLE,
    ApiKey,
    ClientCredentials,
    Password,
    key_from_environment,
)
from image_processor_client.network import AsyncNetwork, BlockingNetwork
from image_processor_client.outages import Outages
from image_processor_client.proxies import describe, is_web_page
from image_processor_client.retries import RetryingSender
from image_processor_client.tokens import Tokens, json_of

TokenFunction = Callable[[], str | Awaitable[str]]
Login = ApiKey | str | Password | ClientCredentials | TokenFunction
# Matches a signed address at which the service takes a direct upload's file itself, instead of the object store.
_GATEWAY_FILE_PATH = re.compile(r"/t/[^/?]+/file$")


class Service:
    """One client's connection to the service. Its methods raise Refused and Unreachable."""

    def __init__(
        self,
        network: AsyncNetwork | BlockingNetwork,
        url: str,
        login: Login | None,
        max_attempts: int,
        max_seconds: float,
    ) -> None:
        self.network = network
        self._outages = Outages()
        self._url = url.rstrip("/")
        self._sender = RetryingSender(network, self._outages, max_attempts, max_seconds)
        self._credentials = self._credentials_for(login)

    async def request(
        self,
        method: str,
        path: str,
        *,
        download_to: BinaryIO | None = None,
        stream: bool = False,
        is_repeatable: bool = True,
        expect_json: bool = True,
        has_turn: bool = False,
        **httpx_arguments: Any,
    ) -> httpx.Response:
        """Sends a request with a token, and returns the response if it is a success.

        Args:
            download_to: A file that receives the response's body.
            stream: Leaves the body unread. The caller has to close the response.
            is_repeatable: Whether it is harmless if the service carries out the request twice.
            expect_json: Raises WrongServer if a body that was read into memory isn't JSON.
            has_turn: The caller already holds a turn from `long_poll_turn`, so the request doesn't queue for another.
            httpx_arguments: Further arguments for httpx, such as `params`, `json` and `headers`.
        """
        headers = httpx_arguments.pop("headers", {})

        async def send_with(token: str) -> httpx.Response:
            all_headers = {"Authorization": f"Bearer {token}", **headers}
            request = self.network.http.build_request(method, self._url + path, headers=all_headers, **httpx_arguments)
            return await self._sender.send(request, download_to=download_to, stream=stream, is_repeatable=is_repeatable)

        # Wait for the turn first, so that neither the token nor `max_seconds` runs out during the wait.
        async with nullcontext() if has_turn else self._request_turn():
            response = await self._send_authorized(send_with)

        if not response.is_success:
            raise Refused(response)
        is_body_in_memory = not (download_to or stream)
        is_empty_deletion = is_body_in_memory and method == "DELETE" and not response.content
        if is_web_page(response):
            raise WrongServer(describe(response))
        if expect_json and is_body_in_memory and not is_empty_deletion:
            _require_json(response)
        return response

    async def _send_authorized(self, send_with: Callable[[str], Awaitable[httpx.Response]]) -> httpx.Response:
        """Sends a request with the current token, and once more with a new token if the service refuses the first.

        A token that seems valid may be refused because the computer has slept, or because the issuer has new keys.
        """
        token = await self.token()
        response = await send_with(token)
        if response.status_code != httpx.codes.UNAUTHORIZED:
            return response
        if isinstance(self._credentials, Tokens):
            self._credentials.discard(token)
        return await send_with(await self.token())

    async def request_json(self, method: str, path: str, **options: Any) -> Any:
        """Sends a request as `request` does, and returns the response's JSON."""
        response = await self.request(method, path, **options)
        return response.json()

    async def delete(self, path: str, parameters: dict[str, Any] | None = None) -> None:
        """Deletes a resource, and ignores a 404: an attempt whose response was lost may have deleted it already."""
        try:
            await self.request("DELETE", path, params=parameters)
        except Refused as error:
            if error.slug != "not-found":
                raise

    async def post_in_pages(self, path: str, body: dict[str, Any], *, count_field: str) -> int:
        """Posts a change that the service applies page by page, and returns the sum of the pages' counts."""
        return sum([int(page[count_field]) async for page in self.posted_pages(path, body)])

    async def posted_pages(self, path: str, body: dict[str, Any]) -> AsyncGenerator[Any]:
        """Posts such a change, and iterates over the responses."""
        while True:
            page = await self.request_json("POST", path, json=body)
            yield page
            if page["next_cursor"] is None:
                return
            body = body | {"cursor": page["next_cursor"]}

    async def items(self, path: str, parameters: dict[str, Any]) -> AsyncGenerator[Any]:
        """Iterates over the items of a list, and fetches its pages as they are needed."""
        while True:
            page = await self.request_json("GET", path, params=parameters)
            for item in page["items"]:
                yield item
            if page["next_cursor"] is None:
                return
            parameters["cursor"] = page["next_cursor"]

    async def request_signed(self, method: str, url: str, headers: dict[str, str], body: Body) -> None:
        """Sends a file, without a token, to an address that the service has signed."""
        address = self._reachable_address(url)
        all_headers = httpx.Headers(headers)
        all_headers["Content-Length"] = str(body.size_bytes)
        content = self.network.request_content(body)
        request = self.network.http.build_request(method, address, headers=all_headers, content=content)
        async with self._request_turn():
            # An unchanged address may be the object store's, whose silence doesn't mean that the service is down.
            response = await self._sender.send(request, report_outage=address != url)
        if not response.is_success:
            raise Refused(response)

    async def token(self) -> str:
        """Returns the API key, or a token that is valid for a while. Concurrent callers share one renewal."""
        if isinstance(self._credentials, ApiKey):
            return self._credentials.secret
        async with self._outages.guard(self.network.exclusive()):
            if isinstance(self._credentials, Tokens):
                return await self._credentials.current()
            return str(await self.network.call_user_function(self._credentials))

    def file_turn(self) -> AbstractAsyncContextManager[bool]:
        """Waits until the client may open another file."""
        return self._outages.guard(self.network.file_turns.turn())

    def long_poll_turn(self, within_seconds: float) -> AbstractAsyncContextManager[bool]:
        """Waits until the client may hold another long poll, and yields whether that happened in time."""
        return self._outages.guard(self.network.long_poll_turns.turn(within_seconds))

    def _request_turn(self) -> AbstractAsyncContextManager[bool]:
        return self._outages.guard(self.network.request_turns.turn())

    def _credentials_for(self, login: Login | None) -> ApiKey | Tokens | TokenFunction:
        """Returns what supplies the bearer token for a login. Without a login, it is the environment's API key."""
        if login is None:
            login = key_from_environment()
        if isinstance(login, str) and login.lstrip().startswith(KEY_PREFIX):
            return ApiKey(login)
        if isinstance(login, ApiKey) or callable(login):
            return login
        if isinstance(login, Password | ClientCredentials):
            return Tokens(self._url, login, self.network.http, self._sender.send)
        raise TypeError(
            "The login must be an ApiKey, a Password, ClientCredentials, or a function that returns a token. "
            f"For None, set {KEY_VARIABLE}."
        )

    def _reachable_address(self, url: str) -> str:
        """Points a signed address of the service at this client's `url`. An object store's address stays unchanged.

        The service writes its public host into the address, but this client may only reach it by an internal name.
        For example, `https://img.example.com/t/abc/file` becomes `http://gateway:3000/t/abc/file`.
        """
        if gateway_path := _GATEWAY_FILE_PATH.search(url):
            return self._url + gateway_path[0]
        if url.startswith("/"):
            return self._url + url
        return url


def _require_json(response: httpx.Response) -> None:
    """Raises WrongServer unless the body is JSON. Any other body means that another program has responded."""
    json_of(response)
