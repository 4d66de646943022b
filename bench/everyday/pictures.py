"""Visitors and programs that ask for new pictures, whose renders sleep."""

import time
from collections.abc import Awaitable, Callable, Iterator
from itertools import count
from pathlib import Path
from tempfile import mkdtemp

from bench.everyday.sites import PICTURES, Site
from bench.everyday.uploads import TIMEOUT_SECONDS, small_photo, store_originals
from bench.spike import requests
from bench.spike.clients import Reply, Request, at_moments, send

# Gets the milliseconds for which each render sleeps.
NewPictures = Callable[[Site, int], Awaitable[Iterator[Request]]]
PAGE_PICTURES = 24
# So that a page's requests arrive in their order.
GAP_SECONDS = 0.02
# So many that none reaches MAX_RENDITIONS.
LINKED_IMAGES = 4


async def new_files(site: Site, render_ms: int) -> Iterator[Request]:
    """Paths of originals that the service hasn't fetched."""
    folder = _new_folder(site)
    return requests.new_files(folder, f"/s/{PICTURES}/{folder.name}/{{}}?w=64&steps=pause:{render_ms}")


async def new_sizes(site: Site, render_ms: int) -> Iterator[Request]:
    """Paths of new sizes of one fetched original."""
    path = f"/s/{PICTURES}/{_new_folder(site).name}/0.jpg"
    await send_patiently(site, requests.get(f"{path}?w=16"))
    return (requests.get(f"{path}?w={width}&steps=pause:{render_ms}") for width in count(32))


async def new_links(site: Site, render_ms: int, images: int = LINKED_IMAGES) -> Iterator[Request]:
    def remember(link: Request) -> Request:
        site.sent_links.append(link)
        return link

    return map(remember, requests.new_links(await store_originals(site, images), f"pause:{render_ms}"))


async def finish_links(site: Site) -> None:
    """A link's job stays when its request fails, and would delay the next scenario."""
    while site.sent_links:
        if not (await send_patiently(site, site.sent_links.pop())).served:
            site.sent_links.clear()


async def send_patiently(site: Site, request: Request) -> Reply:
    return await send(site.port, request, TIMEOUT_SECONDS)


async def load_page(site: Site, pictures: Iterator[Request]) -> list[Reply]:
    """Asks for all pictures from the top down, without waiting for any, as a browser does over HTTP/2."""
    moments = [number * GAP_SECONDS for number in range(PAGE_PICTURES)]
    return await at_moments(moments, time.monotonic(), lambda: send_patiently(site, next(pictures)))


def _new_folder(site: Site) -> Path:
    folder = Path(mkdtemp(dir=site.folder / PICTURES))
    (folder / "0.jpg").write_bytes(small_photo())
    return folder
