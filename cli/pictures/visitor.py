"""Checks that pictures are gone by asking for them as a visitor would, without a login and through any cache.

`hide` and `takedown` share this check, and their words about the copies that the service can't reach.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from http import HTTPStatus
from urllib.parse import quote

import httpx

from cli.api.api_client import TIMEOUT_SECONDS
from cli.messages import printable
from common.config.settings import Settings
from common.runtime.connections import DIRECT, trusting_also
from image_processor_client import AsyncClient, Refused
from image_processor_client.resources import Image, Result

# Other gateways hear of a change a moment later.
PAUSES_SECONDS = (0, 0.5, 2)
# A cache keeps a copy for each set of formats that browsers accept.
ACCEPT_HEADERS = (
    "*/*",
    "image/webp,*/*;q=0.8",
    "image/avif,image/webp,*/*;q=0.8",
    "image/jxl,image/avif,image/webp,*/*;q=0.8",
)
STILL_SERVED = "a cache still serves"
WHERE_IT_REMAINS = (
    "Browsers keep a picture that they have loaded until its max-age ends.",
    "Backups that were made before still have the file, and restoring one undoes this change.",
    "Exports still have the file. Run `export` again, and delete the files that it names.",
)


def visitor_client(settings: Settings) -> httpx.AsyncClient:
    """Returns a client that has no login, so it may ask any host."""
    tls_context = trusting_also(settings.tls_ca_file)
    return httpx.AsyncClient(timeout=TIMEOUT_SECONDS, mounts=DIRECT, verify=tls_context, follow_redirects=True)


def purge_advice(cache_tags: Iterable[str]) -> str:
    return f"Purge these cache tags at your CDN: {' '.join(cache_tags)}"


def results_of(*images: Image) -> list[Result]:
    """Returns the finished pictures of the images and of all their renditions."""
    own = [image["result"] for image in images]
    of_renditions = [rendition["result"] for image in images for rendition in image["renditions"].values()]
    return [result for result in own + of_renditions if result]


def links_of(*images: Image) -> set[str]:
    """Returns the links of these results. A private image has none."""
    return {result["url"] for result in results_of(*images) if result["url"]}


async def path_urls(client: AsyncClient, image: Image) -> set[str]:
    """Returns the URLs by which sources show the image, plain and with its renditions' steps."""
    key = image["key"] or ""
    sources = [each for each in await client.sources() if key and key.startswith(each["key_prefix"])]
    if not sources:
        return set()
    urls = {f"{each['url']}/{quote(key.removeprefix(each['key_prefix']))}" for each in sources if each["public"]}
    for rendition in image["renditions"].values():
        with suppress(Refused):  # a source needn't allow these steps
            if url := await client.source_url(image["id"], rendition["processing"]):
                urls.add(url)
    return urls


async def find_problems(
    visitor: httpx.AsyncClient,
    urls: Collection[str],
    paths: Collection[str] = (),
    shows_old_picture: Callable[[httpx.Response], bool] = lambda _: True,
) -> dict[str, str]:
    """Returns what is wrong with each URL that isn't gone.

    The `urls` may show nothing. The `paths` may show a picture, unless `shows_old_picture` says so of the response.
    """

    async def problem_of(url: str) -> str | None:
        for accept in ACCEPT_HEADERS:
            try:
                async with visitor.stream("GET", url, headers={"Accept": accept}) as response:
                    if response.is_success and url in paths:
                        await response.aread()
            except (httpx.HTTPError, httpx.InvalidURL) as error:
                return f"can't be checked ({type(error).__name__})"
            if response.is_success and (url not in paths or shows_old_picture(response)):
                return STILL_SERVED
            if not response.is_success and not _is_gone(response, is_path=url in paths):
                return f"can't be checked ({response.status_code})"
        return None

    problems = dict.fromkeys(sorted({*urls, *paths}), "")
    for seconds in PAUSES_SECONDS:
        if problems:
            await asyncio.sleep(seconds)
            problems = {url: problem for url in problems if (problem := await problem_of(url))}
    return problems


def problem_lines(problems: dict[str, str], cache_tags: Iterable[str]) -> list[str]:
    """Returns a line for each problem of `find_problems`, followed by the reasons and what to do."""
    lines = [f"{problem}: {printable(url)}" for url, problem in problems.items()]
    if STILL_SERVED in problems.values():
        lines.append(
            "A CDN keeps a picture until you purge it. The service's nginx keeps one for LINK_CACHE_SECONDS, "
            "or by path for its source's max_age, unless you restart it."
        )
    return [*lines, purge_advice(cache_tags)]


def _is_gone(response: httpx.Response, *, is_path: bool) -> bool:
    """Whether an error means that visitors get no picture. A source's fallback picture comes with a 404 too.

    The service also refuses a URL that has expired or lacks its signature. A CDN's refusal may concern only programs.
    """
    if response.status_code == HTTPStatus.NOT_FOUND:
        return True
    is_refused = response.is_client_error and response.status_code != HTTPStatus.TOO_MANY_REQUESTS
    is_from_service = response.headers.get("Content-Type", "").startswith("application/problem+json")
    return is_refused and (is_path or is_from_service)
