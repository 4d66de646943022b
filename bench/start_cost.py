"""The CPU time in which a command starts, beside another commit. The two take turns after every run.

A command that calls the API gets an address that refuses connections, so it ends at its first request.
"""

import resource
import socket
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any
from uuid import UUID

from rich.console import Console
from rich.table import Column, Table

from bench.results import median_ratio, show, write_rows
from tests.support.files.pictures import photo_jpeg

TURNS = 10
CHECKOUT = Path(__file__).parents[1]
PROGRAM = sys.executable, "-c", "import cli; cli.start()"
IMAGE_ID = UUID(int=1)
# The arguments of each command that calls the API, except `takedown`, which 2.0.0 lacks.
API_COMMANDS = {
    "token": "",
    "push": "pictures",
    "import": "pictures",
    "export": "exported",
    "purge": "/s/shop/cat.jpg",
    "hide": f"{IMAGE_ID} redact:faces --yes",
    "accounts list": "",
}


def run(out: Path, base: str, turns: int, port: int) -> None:
    console = Console(width=140)
    with tempfile.TemporaryDirectory(prefix="bench-") as name, socket.socket() as refusing:
        refusing.bind(("127.0.0.1", port))
        url = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        theirs = _unpack(base, Path(name) / "base")
        folder = Path(name) / "work"
        (folder / "pictures").mkdir(parents=True)
        (folder / "pictures/cat.jpg").write_bytes(photo_jpeg(64, 48))

        rows = [_compare("--help", "", "Usage:", theirs, folder, turns)]
        for command, arguments in API_COMMANDS.items():
            rows.append(_compare(command, f"{arguments} --url {url}", "does not respond", theirs, folder, turns))
    show(console, out, "start", [_table(base, rows)])
    console.print(f"Written: {write_rows(out, 'start', rows)}")


def _unpack(commit: str, folder: Path) -> Path:
    folder.mkdir()
    archive = subprocess.check_output(["git", "archive", commit], cwd=CHECKOUT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder


def _compare(command: str, arguments: str, expected: str, theirs: Path, folder: Path, turns: int) -> dict[str, Any]:
    words = f"{command} {arguments}".split()
    base: list[float] = []
    own: list[float] = []
    order = [(theirs, base), (CHECKOUT, own)]
    for code, _ in order:
        _cpu_ms(code, words, expected, folder)  # writes the bytecode
    for _ in range(turns):
        for code, times in order:
            times.append(_cpu_ms(code, words, expected, folder))
        order.reverse()
    return {
        "command": command,
        "base_cpu_ms": statistics.median(base),
        "cpu_ms": statistics.median(own),
        "ratio": median_ratio(own, base),
    }


def _cpu_ms(code: Path, words: list[str], expected: str, folder: Path) -> float:
    """Runs a command of the checkout at `code` in `folder`, without any of the user's settings.

    Raises RuntimeError if its output lacks the `expected` text.
    """
    environment = {"PYTHONPATH": f"{code}:{code / 'client'}", "AWS_EC2_METADATA_DISABLED": "true"}
    before = _children_cpu_seconds()
    ended = subprocess.run([*PROGRAM, *words], cwd=folder, env=environment, capture_output=True, text=True, check=False)
    seconds = _children_cpu_seconds() - before
    if expected not in ended.stdout + ended.stderr:
        raise RuntimeError(f"`{' '.join(words)}` ended in an unexpected way: {ended.stderr}")
    return 1000 * seconds


def _children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _table(base: str, rows: list[dict[str, Any]]) -> Table:
    figures = (Column(header, justify="right") for header in (f"{base}, CPU ms", "this checkout, CPU ms", "ratio"))
    table = Table("command", *figures, title="A command's start", title_justify="left")
    for row in rows:
        table.add_row(f"`{row['command']}`", f"{row['base_cpu_ms']:.0f}", f"{row['cpu_ms']:.0f}", f"{row['ratio']:.2f}")
    return table
