"""What each step and format costs a megapixel, beside the figures in common/domain.

A photo in colour, on one thread.
"""

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from PIL import Image
from rich.console import Console
from rich.table import Table

from bench.results import show, write_results
from common.domain.processings import cost
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing, parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import STEPS
from common.formats import Format, Limits
from common.formats.kinds import DECODING_MILLISECONDS
from tests.support.files.pictures import photo
from worker.imaging.decoding import decode
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode
from worker.imaging.steps.drawing import carried_out
from worker.pool.render_process import keep_freed_memory

TURNS = 5
LIMITS = Limits()


def run(out: Path, *, quick: bool) -> None:
    keep_freed_memory()
    size = (200, 150) if quick else (2000, 1500)
    table = Table("", "measured", "reckoned", title="CPU ms a megapixel", title_justify="left")
    rows = []
    for name, figure, megapixels, work in _tasks(size):
        measured = min(_cpu_seconds(work) for _ in range(1 if quick else TURNS)) * 1000 / megapixels
        rows.append({"what": name, "cpu_ms": measured, "reckoned_ms": figure, "size": f"{size[0]}x{size[1]}"})
        table.add_row(name, f"{measured:.1f}", str(figure))
    console = Console()
    show(console, out, "costs", [table])
    console.print(f"Written: {write_results(out, 'costs', rows, x='what', y='cpu_ms', by='size')}")


def _tasks(size: tuple[int, int]) -> Iterator[tuple[str, int, float, Callable[[], object]]]:
    """Each case has a name, the estimated cost, its megapixels, and the function to time."""
    picture = photo(*size)
    megapixels = size[0] * size[1] / 1e6
    for text in (example for step in STEPS.values() for example in step.examples):
        steps = parse(text)
        width, height = check_size(steps, Format.PNG, size, 1, LIMITS)
        figure = cost.step_milliseconds(steps.steps[0].cost)
        yield text, figure, max(megapixels, width * height / 1e6), partial(carried_out, steps, picture, size)
    for kind in (kind for kind in Format if kind.is_written):
        for effort in Effort:
            figure = cost.encoding_milliseconds(kind, effort, size, 1)
            yield f"write {kind.label}, effort:{effort}", figure, megapixels, partial(_write, picture, kind, effort)
        if kind is not Format.AVIF:
            yield f"read {kind.label}", DECODING_MILLISECONDS, megapixels, partial(_read, _write(picture, kind))


def _write(picture: Image.Image, kind: Format, effort: Effort = Effort.NORMAL) -> bytes:
    return encode(iter([Frame(image=picture)]), kind, EncoderOptions(quality=85, effort=effort))


def _read(content: bytes) -> None:
    _, frames = decode(content, Processing(), LIMITS)
    for _ in frames:
        pass


def _cpu_seconds(work: Callable[[], object]) -> float:
    began = time.process_time()
    work()
    return time.process_time() - began
