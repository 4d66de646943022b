"""The traffic of an ordinary day.

No scenario asks for more than the service can do.
"""

import asyncio
import subprocess
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, nullcontext, suppress
from functools import partial
from itertools import islice
from pathlib import Path
from tempfile import mkdtemp

from bench.everyday.disturbances import (
    busy_connections,
    leaving_visitors,
    new_gateway,
    pdfs_without_worker,
    stalled_origin,
    waiting_import,
    worker_restart,
)
from bench.everyday.pictures import (
    PAGE_PICTURES,
    NewPictures,
    load_page,
    new_files,
    new_links,
    new_sizes,
    send_patiently,
)
from bench.everyday.sites import Site, System
from bench.everyday.uploads import client_of, large_photo, main_job, small_photo, write_mixed_folder
from bench.everyday.verdict import Figures, of_pages, of_replies
from bench.spike.clients import Reply, at_moments, at_random, kept_connection, random_moments
from bench.spike.requests import uploads
from tests.support.running.stack import Process

Scenario = Callable[[Site], Awaitable[Figures]]
RENDER_MS = 200
SLOW_RENDER_MS = 700
# Pictures a second, of one render process.
CAPACITY = 1000 / RENDER_MS
PROCESSING = f"resize:200|pause:{RENDER_MS}"
# In mean intervals. A few random moments could be an overload, so these are fixed. At 0.8 of the capacity, three pages
# overlap.
PAGE_MOMENTS = 0, 0.4, 1.4, 3
PUSH_SECONDS = 120
QUICK_RENDER_MS = 50
STORED_PICTURES = 64


async def backends(site: Site) -> Figures:
    async with client_of(site) as http:
        return await _in_pool(lambda: main_job(http, small_photo(), PROCESSING), connections=4, total=32)


async def phones(site: Site) -> Figures:
    moments = random_moments(0.8 * CAPACITY, seconds=8)
    async with client_of(site) as http:
        return of_replies(
            await at_moments(
                moments, time.monotonic(), lambda: main_job(http, large_photo(), PROCESSING, upload_seconds=6)
            )
        )


async def jpeg_uploads(site: Site) -> Figures:
    """Only waits until each upload is accepted."""
    return of_replies(await at_random(site.port, uploads(site.api_key, small_photo()), 2, time.monotonic(), seconds=3))


async def push(site: Site) -> Figures:
    """Both waits are the whole command's time."""
    folder = Path(mkdtemp(dir=site.folder))
    files = write_mixed_folder(folder / "in", each=10)
    options = ["--pdf", "--out", "out", "--processing", PROCESSING, "--url", site.url, "--api-key", site.api_key]
    began = time.monotonic()
    process = Process(["push", "in", *options], {}, folder / "log", site.command)
    try:
        with suppress(subprocess.TimeoutExpired):
            await asyncio.to_thread(process.wait, PUSH_SECONDS)
    finally:
        process.kill()
    seconds = time.monotonic() - began
    results = list((folder / "out").glob("[!.]*"))
    return Figures(files, files - len(results), seconds, seconds)


async def visitors(site: Site) -> Figures:
    """Each asks for one picture, and leaves after 10 seconds."""
    return of_replies(
        await at_random(site.port, await new_files(site, RENDER_MS), CAPACITY / 2, time.monotonic(), seconds=12)
    )


async def one_page(kind: NewPictures, site: Site) -> Figures:
    return of_pages([await load_page(site, await kind(site, 2 * RENDER_MS))])


async def page_during_import(site: Site, *, images: int) -> Figures:
    """The page's links are of so many images."""
    links = await new_links(site, QUICK_RENDER_MS, images)
    async with waiting_import(site):
        return of_pages([await load_page(site, links)])


async def stored_page(site: Site) -> Figures:
    """Asks a busy gateway for many stored pictures at once, each of which it must look up."""
    popular, *pictures = islice(await new_files(site, 0), 1 + STORED_PICTURES)
    for picture in (popular, *pictures):
        if not (reply := await send_patiently(site, picture)).served:
            raise RuntimeError(f"{site.folder.name}: a new picture got {reply.status} before any load")
    async with new_gateway(site) as fresh, AsyncExitStack() as cleanup:
        # A busy gateway accepts connections one by one, which would hide the pace of its lookups.
        senders = [await cleanup.enter_async_context(kept_connection(fresh.port)) for _ in pictures]
        async with busy_connections(fresh, popular):
            return of_replies(
                await asyncio.gather(*(send(picture) for send, picture in zip(senders, pictures, strict=True)))
            )


async def pages(kind: NewPictures, site: Site, *, load: float) -> Figures:
    pictures = await kind(site, RENDER_MS)
    interval = PAGE_PICTURES / (load * CAPACITY)
    moments = [moment * interval for moment in PAGE_MOMENTS]
    return of_pages(await at_moments(moments, time.monotonic(), lambda: load_page(site, pictures)))


async def pool(
    kind: NewPictures,
    site: Site,
    *,
    connections: int,
    total: int,
    render_ms: int = RENDER_MS,
    has_leavers: bool = False,
) -> Figures:
    pictures = await kind(site, render_ms)
    async with leaving_visitors(site, pictures) if has_leavers else nullcontext():
        return await _in_pool(lambda: send_patiently(site, next(pictures)), connections, total)


async def beside(
    disturbance: Callable[[Site], AbstractAsyncContextManager[None]], scenario: Scenario, site: Site
) -> Figures:
    async with disturbance(site):
        return await scenario(site)


async def _in_pool(request: Callable[[], Awaitable[Reply]], connections: int, total: int) -> Figures:
    """Each connection sends its next request when it has a response."""
    remaining = iter(range(total))

    async def connection() -> list[Reply]:
        return [await request() for _ in remaining]

    found = await asyncio.gather(*(connection() for _ in range(connections)))
    return of_replies([reply for replies in found for reply in replies])


# These outlast the 20 seconds after which a starved request fails.
pool_of_8 = partial(pool, connections=8, total=40, render_ms=SLOW_RENDER_MS)
pool_of_32 = partial(pool, connections=32, total=128)

STACK_ONLY: dict[str, Scenario] = {
    "restart-backends": partial(beside, worker_restart, backends),
    "restart-pool": partial(beside, worker_restart, partial(pool, new_sizes, connections=8, total=40)),
    "no-worker-uploads": partial(beside, pdfs_without_worker, jpeg_uploads),
    "busy-stored-path": stored_page,
}
SCENARIOS: dict[str, Scenario] = {
    "backends": backends,
    "phones": phones,
    "push": push,
    "page-path": partial(one_page, new_sizes),
    "page-link": partial(one_page, new_links),
    "pages-0.5-path": partial(pages, new_files, load=0.5),
    "pages-0.5-link": partial(pages, new_links, load=0.5),
    "pages-0.8-path": partial(pages, new_files, load=0.8),
    "pages-0.8-link": partial(pages, new_links, load=0.8),
    "pool-8-path": partial(pool_of_8, new_sizes),
    "pool-8-link": partial(pool_of_8, new_links),
    "pool-32-path": partial(pool_of_32, new_files),
    "pool-32-link": partial(pool_of_32, new_links),
    "leavers-8-link": partial(pool_of_8, new_links, has_leavers=True),
    "leavers-32-path": partial(pool_of_32, new_sizes, has_leavers=True),
    "stalled-visitors": partial(beside, stalled_origin, visitors),
    "stalled-backends": partial(beside, stalled_origin, backends),
    "import-page-link": partial(page_during_import, images=PAGE_PICTURES),
    "import-sizes-link": partial(page_during_import, images=1),
    **STACK_ONLY,
}


def runs_on(name: str, system: System) -> bool:
    return system is System.STACK or name not in STACK_ONLY
