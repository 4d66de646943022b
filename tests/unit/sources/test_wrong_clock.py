"""A copy that was fetched while the clock was a year ahead."""

from datetime import timedelta
from unittest.mock import patch

import pytest

from gateway.sources import fetch_copy
from tests.support.by_path.sources import DAMAGED, NEW, OLD, made, shop, shown


@pytest.mark.parametrize(
    ("content", "expected"), [(NEW, NEW), (OLD, OLD), (DAMAGED, OLD)], ids=["new", "same", "damaged"]
)
async def test_a_copy_from_next_year_is_refreshed_once(content, expected):
    fetch = fetch_copy.CopyFetcher.fetch
    fetches = []

    async def first_is_ahead(fetcher, each):
        fetches.append(each if fetches else each._replace(began=each.began + timedelta(days=365)))
        return await fetch(fetcher, fetches[-1])

    with patch.object(fetch_copy.CopyFetcher, "fetch", first_is_ahead):
        async with shop(max_age=3600) as world:
            await shown(world)
            world.origin.files["cat.jpg"] = content
            pictures = [await shown(world) for _ in range(3)]

    assert (pictures[-1], len(fetches)) == (made(expected, "resize:32|quality:80"), 2)
