"""The command line."""

import gc
import sys
from collections.abc import Callable

from common.runtime.stop_signals import handling_stop, interrupting_on_sigterm, start_watchdog

_SERVERS = {"gateway", "worker", "serve", "standalone"}
# When these are interrupted, they remove large copies or say how to go on. That may take more than a second.
_WITH_CLEANUP = {"backup", "transfer", "renditions", "failed", "jobs", "verify"}
# Nearly all objects that imports create stay alive.
# So these commands start without the garbage collector, which `cli.running.run` turns on for longer work.
_CALLING_API = {"token", "push", "import", "export", "purge", "hide", "takedown", "accounts"}


def start() -> None:
    """Runs the program.

    Every render process imports this module, and needs nothing of what the commands import.
    """
    if sys.platform == "win32":
        sys.exit("On Windows, image-processor needs WSL or Docker: see docs/guides/install.md.")
    is_server = bool(_SERVERS.intersection(sys.argv[1:2])) and "--once" not in sys.argv
    watchdog = start_watchdog(is_server=is_server)
    try:
        with handling_stop(watchdog.exit_now) if is_server else interrupting_on_sigterm():
            # A library may catch an exception that interrupts its import.
            with handling_stop(watchdog.exit_now):
                main = _import_main()
            if _WITH_CLEANUP.intersection(sys.argv[1:2]):
                watchdog.mark_working()
            main()
    finally:
        # Otherwise Python searches all modules for garbage several times while it exits.
        gc.freeze()


def _import_main() -> Callable[[], None]:
    from pathlib import Path

    # The commands need the client of their own version, even if another one is installed.
    sys.path.insert(0, str(Path(__file__).parents[1] / "client"))
    # At Python's default, searching new objects for garbage takes a tenth of a start.
    gc.set_threshold(10_000)
    if _CALLING_API.intersection(sys.argv[1:2]):
        gc.disable()
    from cli.main import main

    return main
