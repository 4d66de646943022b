"""The service that is searched: two public sources, and a gateway with a short memory."""

import json
import sys
from pathlib import Path

from tests.support.running.forked import ForkedProcess, run_program
from tests.support.running.stack import Stack

SOURCE = "shop"
CLOUD = "acme"
# A gateway may show the old picture for five seconds after a change. The search would spend most of its time waiting
# for that, so its gateway gets this time instead.
CACHED_SECONDS = 0.05


def source_settings(stack: Stack) -> dict[str, str]:
    """Returns the settings of two public sources that show the same uploads. Cloudinary's can't have an origin."""
    origin = stack.folder / "origin"
    origin.mkdir()
    (origin / "readme.txt").write_text("An empty folder would count as unavailable.")
    shared = {"owner": stack.account(), "public": True, "key_prefix": f"{SOURCE}/", "new_per_minute": 1_000_000}
    sources = {
        SOURCE: shared | {"origin": str(origin), "files": ["pdf"]},
        "cloud": shared | {"cloudinary_url": f"cloudinary://123:a-secret-of-more-than-32-characters@{CLOUD}"},
    }
    return {"SOURCES": json.dumps(sources), "RATE_LIMIT": "off", "LOG_LEVEL": "warning"}


def run_with_short_memory(arguments: list[str], environment: dict[str, str], log: Path) -> None:
    for name, module in list(sys.modules.items()):
        if name.startswith(("gateway.sources.", "gateway.links.")) and hasattr(module, "CACHED_SECONDS"):
            module.CACHED_SECONDS = CACHED_SECONDS
    run_program(arguments, environment, log)


class ForgetfulProcess(ForkedProcess):
    run = staticmethod(run_with_short_memory)
