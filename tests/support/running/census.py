"""Counts what a process holds, to find leaks."""

import asyncio
import gc
import threading
import weakref
from collections import Counter, deque
from functools import lru_cache, reduce
from pathlib import Path

_LRU_CACHE = type(lru_cache(len))
# The rounds of work between two counts. A leak grows in each period, so a test ends as soon as nothing has.
# Pools and caches may grow in all the short periods, but are full before the long ones end.
PERIODS = (20, 20, 20, 40, 100, 100, 100)
# A leak may seem this much smaller, because other objects of its type come and go.
NOISE = 10


class _Census(Counter):
    """Isn't counted itself."""


def census():
    """Counts tasks, threads, descriptors, each type's objects, and the items of each large container."""
    for each in gc.get_objects():
        if type(each) is _LRU_CACHE and each.cache_info().maxsize:
            each.cache_clear()
    gc.collect()
    objects = gc.get_objects()
    held = _Census(tasks=len(asyncio.all_tasks()), threads=threading.active_count())
    held["descriptors"] = len(list(Path("/dev/fd").iterdir()))
    for kind, number in Counter(map(type, objects)).items():
        held[f"{kind.__module__}.{kind.__qualname__}"] += number
    # The garbage collector lists neither plain values nor a dictionary of them.
    containers = {
        id(each): each for each in gc.get_referents(*objects) if issubclass(type(each), (dict, list, set, deque))
    }
    for address, each in containers.items():
        if len(each) > 20 and type(each) is not _Census:
            # A connection to SQLite refers to its past cursors, and tidies up after 200.
            if type(each) is list and type(each[0]) is weakref.ref and len(each) < 220:
                held["weakref.ReferenceType"] -= len(each)
            else:
                held[f"{type(each).__name__} at {address:x}"] = len(each)
    return held


def leaks(counts):
    """Returns what has grown in each period so far, and its least growth.

    The first count precedes the first period.
    """
    return dict(reduce(Counter.__and__, map(_growth, counts, counts[1:], PERIODS, strict=False)))


def _growth(before, after, rounds):
    """Returns the objects that grew with nearly every round, and the scarcer resources that grew with every fourth."""
    limits = dict.fromkeys(("tasks", "threads", "descriptors"), rounds / 4)
    return Counter({name: more for name, more in (after - before).items() if more >= limits.get(name, rounds - NOISE)})
