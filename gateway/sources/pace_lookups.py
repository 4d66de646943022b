"""Paces the lookups of pictures that aren't in memory, so that an overloaded gateway sheds requests early.

Only a lookup shows whether a picture is stored, so such a request can't wait in the workers' queue yet. It waits at an
*entrance* instead: a limit that lets a source's requests through one by one, or a few together.
"""

import asyncio

from common.ports.work_limits import Slots, WorkLimits
from gateway.sources.unsigned_budget import Visitor

# The most lookups of one source that may pass an entrance together.
MAX_TOGETHER = 16


async def wait_to_look_up(entrance: Slots, visitor: Visitor, *needed: Slots) -> None:
    """Returns when the gateway has time for a lookup, and the `needed` limits have room.

    Raises Unavailable.

    A source's requests pass the `entrance` one by one, and each first lets the event loop serve all that have begun.
    That takes microseconds on an idle gateway. The lookup itself holds no slot of the entrance, so those in a far store
    still overlap.
    """
    async with entrance.slot(visitor.source_payer):
        await asyncio.sleep(0)
        for limit in needed:
            if not limit.is_free_for(visitor.payer):
                entrance.narrow(visitor.source_payer)
            async with limit.slot(visitor.payer):
                pass


def note_lookup(limits: WorkLimits, visitor: Visitor, *, is_stored: bool) -> None:
    """Widens the source's entrances after a stored picture, and narrows them after a new one.

    With a narrow entrance, a page of stored pictures would wait for all busy connections at each picture. But new
    pictures must keep that pace, or more would be fetched than the workers can render.
    """
    for entrance in (limits.path_lookups, limits.variant_lookups):
        if is_stored:
            entrance.widen(visitor.source_payer, MAX_TOGETHER)
        else:
            entrance.narrow(visitor.source_payer)
