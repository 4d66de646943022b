"""How many workers are wanted, and what Kubernetes' autoscaler makes of that."""

import pytest

from common.domain.jobs.scaling import estimate_need
from tests.support.deployment.simulated_autoscaler import MIN_REPLICAS, Cluster
from tests.support.rows.reports import a_report
from tests.support.virtual_time import run

LOADS = {"slow paths": (1, 3, True), "quick paths": (2.5, 1, True), "uploads": (1, 3, False)}


def worker(busy, processes=1, render_seconds=1, **more):
    load = busy * processes
    return a_report(
        **{"processes": processes, "busy": busy, "load": load, "renders_per_second": load / render_seconds} | more
    )


NEEDS = {
    "they keep up": ([worker(0.7), worker(0.7)], 0, 2),
    "a backlog": ([worker(1, render_seconds=0.1)], 6000, 1 / 0.7 + 10),
    "different sizes": ([worker(1, 1), worker(1, 3)], 120, (4 / 0.7 + 2) / 2),
    "a busy moment": ([worker(1, load=0.35)], 1, 0.5),
    "nothing was timed, as by 1.31.0": ([a_report(processes=1, busy=0.7)], 120, 3),
    "work waits beside idle workers": ([worker(0), worker(0)], 5000, 0),
    "most have just started": ([worker(1), worker(0), worker(0), worker(0)], 600, 1 / 0.7 + 10),
    "a far store": ([worker(0.21, jobs_per_second=0.21)], 600, 10.3),
    "results can't be stored": ([worker(1, fault="can't write to the object store")], 5000, 0),
    "no report": ([], 5000, 0),
}


@pytest.mark.parametrize(("workers", "waiting", "wanted"), NEEDS.values(), ids=NEEDS)
def test_need(workers, waiting, wanted):
    assert estimate_need(workers, waiting).workers == pytest.approx(wanted, rel=0.03)


@pytest.mark.parametrize("seed", range(3))
def test_nobody_waits_long_while_the_load_grows(seed):
    cluster = run(Cluster(seed, 3, by_path=True).run(lambda second: min(4, 1 + second / 100) / 3, 360))

    assert not cluster.refusals
    assert max(cluster.waits) <= 15


@pytest.mark.parametrize(("rate", "render_seconds", "by_path"), LOADS.values(), ids=LOADS)
def test_a_sudden_load_gets_workers_within_a_minute(rate, render_seconds, by_path):
    cluster = run(Cluster(0, render_seconds, by_path=by_path).run(lambda _: rate, 300))

    assert next(at for at, count in cluster.replicas if count > MIN_REPLICAS) <= 60
    assert max(cluster.refusals, default=0) < 120
    assert cluster.waits[-1] == 0


@pytest.mark.parametrize("seed", range(4))
def test_a_steady_load_of_random_arrivals_keeps_its_workers(seed):
    cluster = run(Cluster(seed, 3, by_path=False).run(lambda _: 1, 900, is_poisson=True))

    assert {count for at, count in cluster.replicas if at > 540} <= {5, 6}


def test_workers_go_when_the_load_does():
    cluster = run(Cluster(0, 3, by_path=False).run(lambda second: 1 if second < 120 else 0.1, 800))

    counts = [count for _, count in cluster.replicas]
    assert (max(counts) > 4, counts[-1]) == (True, MIN_REPLICAS)


@pytest.mark.parametrize("by_path", [False, True])
def test_an_outage_of_the_store_adds_no_worker(by_path):
    cluster = Cluster(0, 1, by_path=by_path)
    cluster.store_fails_at = 120
    run(cluster.run(lambda _: 1.4, 400))

    assert {count for _, count in cluster.replicas} == {MIN_REPLICAS}
