"""CPU time and memory of processes, from /proc, including their descendants.

Linux only.
"""

import os
import re
import time
from collections import defaultdict
from pathlib import Path

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK") if hasattr(os, "sysconf") else 100
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE") if hasattr(os, "sysconf") else 4096
PROC = Path("/proc")
_LISTENING = "0A"
# Processes are idle if they use less than this share of a core for so many seconds.
IDLE_SHARE = 0.05
IDLE_SECONDS = 0.05
SETTLE_SECONDS = 10


def cpu_seconds(*roots: int) -> float:
    """Returns the CPU time of these processes and their descendants, including descendants that have ended."""
    return sum(_cpu_seconds(pid) for pid in tree(*roots))


def own_cpu_seconds(pid: int) -> float:
    """Returns the CPU time of this one process, or 0 if it has ended."""
    try:
        return time.clock_gettime(~pid << 3 | 2)  # the id that clock_getcpuclockid(3) returns
    except OSError:
        return 0


def wait_until_idle(*roots: int, seconds: float = SETTLE_SECONDS) -> None:
    """Waits for the work that these processes and their descendants do behind a response.

    Raises TimeoutError.
    """
    used = cpu_seconds(*roots)
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        time.sleep(IDLE_SECONDS)
        before = used
        used = cpu_seconds(*roots)
        if abs(used - before) < IDLE_SHARE * IDLE_SECONDS:
            return
    raise TimeoutError(f"the processes {roots} are still busy after {seconds} seconds")


def rss_bytes(*roots: int) -> int:
    """Returns their resident memory.

    Shared pages count once for each process.
    """
    return sum(_resident_pages(pid) for pid in tree(*roots)) * PAGE_BYTES


def peak_rss_bytes(pid: int) -> int:
    return 1024 * _kilobytes(_read(pid, "status"), "VmHWM")


def pss_bytes(*roots: int) -> int:
    """Returns their proportional memory as if no other process mapped the same files.

    Python and its libraries are in the benchmark's own process too, which would otherwise take a share of them.
    """
    anonymous = 0
    files = defaultdict[tuple[str, ...], int](int)
    for pid in tree(*roots):
        anonymous += _kilobytes(_read(pid, "smaps_rollup"), "Pss_Anon")
        for mapping in re.split(r"\n(?=[0-9a-f]+-)", _read(pid, "smaps")):
            place = tuple(mapping.split(maxsplit=5)[2:5])  # offset, device, inode
            files[place] = max(files[place], _kilobytes(mapping, "Rss") - _kilobytes(mapping, "Anonymous"))
    return 1024 * (anonymous + sum(files.values()))


def tree(*roots: int) -> set[int]:
    """These processes and all below them."""
    below = defaultdict(list)
    for pid in _all():
        fields = _stat(pid)
        if fields is not None:
            below[int(fields[1])].append(pid)
    found = set[int]()
    new = list(roots)
    while new:
        pid = new.pop()
        if pid not in found:
            found.add(pid)
            new += below[pid]
    return found


def children(parent: int) -> set[int]:
    return {pid for pid in _all() if (fields := _stat(pid)) is not None and int(fields[1]) == parent}


def command(pid: int) -> list[str]:
    try:
        return (PROC / str(pid) / "cmdline").read_bytes().decode(errors="replace").split("\0")[:-1]
    except OSError:
        return []


def is_in_sleep_call(pid: int) -> bool:
    """Returns whether its main thread is in a call such as `time.sleep`.

    Waiting for input doesn't count.
    """
    return "nanosleep" in _read(pid, "wchan")


def listening(port: int) -> int | None:
    """Returns the process that listens on this local port, or None if this user can't see one.

    If several share the socket, returns the oldest.
    """
    sockets = set()
    for table in ("tcp", "tcp6"):
        for line in (PROC / "net" / table).read_text(encoding="ascii").splitlines()[1:]:
            fields = line.split()
            if fields[3] == _LISTENING and int(fields[1].rpartition(":")[2], 16) == port:
                sockets.add(f"socket:[{fields[9]}]")
    return min((pid for pid in _all() if sockets & _links(pid)), default=None)


def _all() -> list[int]:
    return [int(path.name) for path in PROC.iterdir() if path.name.isdigit()]


def _stat(pid: int) -> list[str] | None:
    """What follows the name in /proc/PID/stat: the state, the parent, … (proc_pid_stat(5))."""
    try:
        return (PROC / str(pid) / "stat").read_text(encoding="utf-8", errors="replace").rpartition(") ")[2].split()
    except OSError:
        return None


def _cpu_seconds(pid: int) -> float:
    """Its own time is exact.

    That of the children that have ended and were waited for is in ticks.
    """
    own = own_cpu_seconds(pid)
    fields = _stat(pid)
    return own + (int(fields[13]) + int(fields[14])) / TICKS_PER_SECOND if fields is not None else 0


def _read(pid: int, name: str) -> str:
    """Returns nothing if the process has ended."""
    try:
        return (PROC / str(pid) / name).read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError, ProcessLookupError:
        return ""


def _kilobytes(text: str, field: str) -> int:
    return int(text.partition(f"\n{field}:")[2].split(maxsplit=1)[0]) if f"\n{field}:" in text else 0


def _resident_pages(pid: int) -> int:
    fields = _stat(pid)
    return int(fields[21]) if fields is not None else 0


def _links(pid: int) -> set[str]:
    links = set()
    try:
        for descriptor in (PROC / str(pid) / "fd").iterdir():
            links.add(str(descriptor.readlink()))
    except OSError:
        pass
    return links
