"""The default of WORKER_PROCESSES, on a node with 64 cores and 64 GiB."""

import os

import pytest

from common.config.worker import WorkerSettings
from common.runtime import cgroups

V1 = "4:memory:/docker/a\n2:cpu,cpuacct:/docker/a\n0::/\n"
V2 = "0::/\n"
PERIOD = {"cpu/cpu.cfs_period_us": 100000}


@pytest.mark.parametrize(
    ("memberships", "files", "processes"),
    [
        (None, {}, 64),
        (V2, {"cpu.max": "max 100000", "memory.max": "max"}, 64),
        (V2, {"cpu.max": "250000 100000"}, 3),
        (V2, {"cpu.max": "10000 100000"}, 1),
        (V2, {"cpu.max": "800000 100000", "memory.max": 1 << 30}, 3),
        (V2, {"memory.max": 200 << 20}, 1),
        ("0::/a.slice/b.service\n", {"a.slice/memory.max": 2 << 30, "a.slice/b.service/memory.max": 4 << 30}, 7),
        (V1, PERIOD | {"cpu/cpu.cfs_quota_us": -1, "memory/memory.limit_in_bytes": 9223372036854771712}, 64),
        (V1, PERIOD | {"cpu/cpu.cfs_quota_us": 200000}, 2),
        (V1, {"cpu/docker/a/cpu.cfs_quota_us": 200000, "cpu/docker/a/cpu.cfs_period_us": 50000}, 4),
        (V1, {"memory/memory.limit_in_bytes": 512 << 20}, 1),
    ],
)
def test_default_processes_follow_the_container(tmp_path, monkeypatch, memberships, files, processes):
    for name, content in (files | ({"self": memberships} if memberships else {})).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(str(content))
    monkeypatch.setattr(cgroups, "MOUNT", tmp_path)
    monkeypatch.setattr(cgroups, "MEMBERSHIPS", tmp_path / "self")
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)
    monkeypatch.setattr(os, "sysconf", {"SC_PHYS_PAGES": 1 << 24, "SC_PAGE_SIZE": 4096}.get)

    assert WorkerSettings().worker_processes == processes
