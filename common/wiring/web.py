"""Opens the adapters that call addresses that users give."""

from collections.abc import Mapping
from contextlib import AsyncExitStack
from functools import cached_property

from common.config.settings import Settings
from common.domain.events.webhook import RESPONSE_TIMEOUT_SECONDS
from common.ports.web_client import Downloader, ResponseHead, WebClient


class WebClientOnUse:
    """Opens the client at its first use.

    So an installation without webhooks imports nothing for them.
    """

    def __init__(self, settings: Settings, stack: AsyncExitStack) -> None:
        self._settings = settings
        self._stack = stack

    def check(self, url: str) -> None:
        self._web.check(url)

    async def post(self, url: str, headers: Mapping[str, str], body: bytes, owner: str) -> ResponseHead:
        return await self._web.post(url, headers, body, owner)

    @cached_property
    def _web(self) -> WebClient:
        from common.adapters.web.client import HttpWebClient

        web = HttpWebClient(self._settings.webhook_hosts, RESPONSE_TIMEOUT_SECONDS, self._settings.tls_ca_file)
        self._stack.push_async_callback(web.close)
        return web


def open_downloader(settings: Settings, stack: AsyncExitStack) -> Downloader:
    from common.adapters.web.downloads import HttpDownloader

    downloader = HttpDownloader(settings.import_hosts, settings.import_seconds, settings.tls_ca_file)
    stack.push_async_callback(downloader.close)
    return downloader
