"""Whose render processes a gateway counts."""

import asyncio

import pytest

from gateway.follow_workers import WorkerFollower
from tests.support.rows.reports import a_report
from tests.support.worlds.world import World


@pytest.mark.parametrize(("fault", "processes"), [(None, 2), ("is full", 10)])
async def test_unfit_workers_count_only_if_none_is_fit(tmp_path, fault, processes):
    ports = World(tmp_path).ports
    counts = asyncio.Queue()
    for report in a_report(processes=2, fault=fault), a_report(processes=8, fault="is full"):
        await ports.reports.save_report(report)

    WorkerFollower(ports, counts.put_nowait).report_demand(1)

    assert await counts.get() == processes
