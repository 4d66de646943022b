"""The command line."""

import gc
import sys
from pathlib import Path


def start() -> None:
    """Runs the program. Every render process imports this module, and needs nothing of what the commands import."""
    if sys.platform == "win32":
        sys.exit("On Windows, image-processor needs WSL or Docker: see docs/guides/install.md.")
    # The commands need the client of their own version, even if another one is installed.
    sys.path.insert(0, str(Path(__file__).parents[1] / "client"))
    # At Python's default, searching new objects for garbage takes a tenth of a start.
    gc.set_threshold(10_000)
    from cli.main import main

    try:
        main()
    finally:
        # Otherwise Python searches all modules for garbage several times while it exits.
        gc.freeze()
