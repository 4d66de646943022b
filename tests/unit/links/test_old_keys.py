"""The counter that tells an operator when an older signing key can go."""

import pytest

from common.config.settings import DEVELOPMENT_LINK_KEY
from tests.support.api import links
from tests.support.api.gateway import running
from tests.support.by_path import sources
from tests.support.deployment.observability import sampled

pytestmark = pytest.mark.parametrize(
    ("keys", "count"), [(f"{'ab' * 16},{DEVELOPMENT_LINK_KEY}", 2), (f"{DEVELOPMENT_LINK_KEY},{'ab' * 16}", 0)]
)


async def counted(world, url):
    """Requests the URL twice, because the check of its signature is cached."""
    before = sampled("old_key_links_total")
    for _ in range(2):
        assert (await world.http.get(url)).status_code == 200
    return sampled("old_key_links_total") - before


async def test_links_with_an_older_key_are_counted(keys, count):
    async with running(link_keys=keys) as world:
        assert await counted(world, links.signed(await world.completed(), "resize:800|grayscale")) == count


@pytest.mark.slow
async def test_source_urls_with_an_older_key_are_counted(keys, count):
    async with sources.shop(settings={"link_keys": keys}) as world:
        assert await counted(world, sources.signed(f"{sources.CAT}?w=32")) == count
