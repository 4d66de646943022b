"""How much memory and how many cores this process may use, in a container or a systemd unit too.

Source: cgroups(7).
"""

import math
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

MOUNT = Path("/sys/fs/cgroup")
MEMBERSHIPS = Path("/proc/self/cgroup")
# Version 2 has one hierarchy, without a name. Version 1 has one for each controller.
_VERSION_2 = ""


def usable_bytes() -> int:
    """Returns the memory of this machine, or its container's limit if that is less."""
    limits = *_limits(_VERSION_2, "memory.max"), *_limits("memory", "memory.limit_in_bytes")
    return min([os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"), *(size for (size,) in limits)])


def usable_cores() -> int:
    """Returns the cores that this process may run on, or its container's CPU quota, rounded up, if that is less."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    limits = *_limits(_VERSION_2, "cpu.max"), *_limits("cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us")
    return min([cores, *(math.ceil(quota / period) for quota, period in limits)])


def _limits(controller: str, *files: str) -> Iterator[list[int]]:
    """Yields the numbers in these files, for this process's group and each one above it.

    A container's own is often at the top.
    """
    group = _own_group(controller)
    for folder in (group, *group.parents):
        with suppress(OSError, ValueError):  # no limit reads "max" or -1
            numbers = [
                int(word) for name in files for word in (MOUNT / controller / folder / name).read_bytes().split()
            ]
            if min(numbers) > 0:
                yield numbers


def _own_group(controller: str) -> Path:
    with suppress(OSError, ValueError):
        for line in MEMBERSHIPS.read_text(encoding="utf-8").splitlines():
            _, controllers, path = line.split(":", 2)
            if controller in controllers.split(","):
                return Path(path.lstrip("/"))
    return Path()
