"""Opens the adapters that call addresses that users give."""

from __future__ import annotations

from contextlib import AsyncExitStack

from common.config.settings import Settings
from common.domain.webhook import RESPONSE_TIMEOUT_SECONDS
from common.ports.downloader import Downloader
from common.ports.web_client import WebClient


def open_web(settings: Settings, stack: AsyncExitStack) -> WebClient:
    from common.adapters.web import HttpWebClient

    web = HttpWebClient(settings.private_hosts, RESPONSE_TIMEOUT_SECONDS, settings.tls_ca_file)
    stack.push_async_callback(web.close)
    return web


def open_downloader(settings: Settings, stack: AsyncExitStack) -> Downloader:
    from common.adapters.web_download import HttpDownloader

    downloader = HttpDownloader(settings.import_hosts, settings.import_seconds, settings.tls_ca_file)
    stack.push_async_callback(downloader.close)
    return downloader
