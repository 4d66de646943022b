"""Two minutes of what `scripts/chaos` does for as long as it is told.

It makes random faults under load, and audits every promise.
"""

import io
from pathlib import Path

from rich.console import Console

from tests.support.chaos.origin import BRIEF_404, DAMAGED, DELETED, HALF_FILE, READABLE
from tests.support.chaos.run import Options, chaos
from tests.support.chaos.servers import Servers

# Most of its faults have no test of their own: gateways and workers told to stop under load, queues purged, RabbitMQ
# paused.
SEED = 2921


def test_random_faults_and_nothing_is_lost_stuck_or_wrong(
    own_servers: Servers, keycloak_url: str, tmp_path: Path
) -> None:
    # A higher rate overloads two slow cores, and the accepted uploads then depend on the machine.
    options = Options(minutes=2, seed=SEED, rate=3, workers=2, ends_holds=True)
    output = io.StringIO()

    report = chaos(options, own_servers, tmp_path, Console(file=output, width=180))

    report.print_to(Console(file=output, width=180))
    assert report.exit_code == 0, output.getvalue()
    assert report.faults_failed == []
    assert report.faults.total() >= 6
    assert report.faults["worker with a wrong password"] == 1
    assert report.accepted > 150
    assert report.leftovers["objects without a row"].startswith("0 after a sweep")
    assert {"200", "404"} <= report.by_path.responses.keys()
    assert {READABLE, DAMAGED, DELETED, "hangs", BRIEF_404, HALF_FILE} <= report.by_path.origin.keys()
    assert report.by_path.labels > 0
    assert {"gateway", "worker"} <= report.new_pictures.in_time.keys()
