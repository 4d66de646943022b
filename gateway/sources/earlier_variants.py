"""Finds the heavier variant that a release up to 1.0 stored for a URL.

It serves while no new one can be made.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from common.dialects.url_parser import ParsedRequest
from common.domain.sources.variant import Variant
from common.errors import InvalidProcessing, Unavailable
from common.ports.work_limits import Client
from gateway.sources.find_variant import VariantRequest, Variants


async def earlier_variant(
    variants: Variants,
    client: Client,
    request: ParsedRequest,
    choose: Callable[[ParsedRequest], Awaitable[list[VariantRequest]]],
) -> Variant | None:
    """Returns the stored variant of the URL as those releases read it.

    `choose` returns the variants that serve a request.
    """
    with suppress(Unavailable, InvalidProcessing):
        for each in await choose(request.literal):
            if variant := await variants.stored(client, VariantRequest(each.upload, each.steps, each.visitor)):
                return replace(variant, is_provisional=True)
    return None
