"""The CPU time and the colours of a video's frame, beside those of the ffmpeg command.

The two take turns.

Each turns one frame into RGB pixels, on one thread. ffmpeg must be on the PATH, and its time includes starting the
program.
The difference is the mean between the two pictures, in levels of 255.
"""

import resource
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

import numpy as np
from rich.console import Console
from rich.table import Column, Table

from bench.results import median_ratio, show, write_results
from common.formats import Limits, Size
from tests.support.files.pictures import photo
from worker.imaging.decoding import video

TURNS = 5
CASES = {"the first": 0, "the default, at 1 second": None, "the last before a key frame": 119 / 30}
_FFMPEG = ("ffmpeg", "-nostdin", "-v", "error", "-filter_threads", "1", "-threads", "1")


def run(out: Path, *, quick: bool) -> None:
    console = Console(width=140)
    video.load()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        path = _make_video(Path(folder), (320, 180) if quick else (1920, 1080))
        rows = [{"frame": name} | _compare(path, second, 1 if quick else TURNS) for name, second in CASES.items()]
    version = subprocess.check_output([_FFMPEG[0], "-version"], text=True).split()[2]
    columns = (Column(title, justify="right") for title in (f"ffmpeg {version}", "ours", "ours ÷ ffmpeg", "difference"))
    table = Table("frame", *columns, title="CPU ms for one frame", title_justify="left")
    for row in rows:
        table.add_row(
            row["frame"],
            f"{row['ffmpeg_ms']:.0f}",
            f"{row['cpu_ms']:.0f}",
            f"{row['ratio']:.2f}",
            f"{row['levels']:.1f}",
        )
    show(console, out, "posters", [table])
    series = [row | {"contender": "ours"} for row in rows]
    console.print(f"Written: {write_results(out, 'posters', series, x='frame', y='ratio', by='contender')}")


def _make_video(folder: Path, size: Size) -> Path:
    photo(size[0] + 400, size[1]).save(folder / "photo.bmp")
    pan = f"scale=out_color_matrix=bt709,format=yuv420p,loop=-1:1,crop={size[0]}:{size[1]}:2*n:0,noise=alls=4:allf=t"
    encoding = "-frames:v 125 -c:v libx264 -preset superfast -g 60 -sc_threshold 0 -b:v 8M -colorspace bt709"
    subprocess.run(
        [*_FFMPEG, "-r", "30", "-i", "photo.bmp", "-vf", pan, *encoding.split(), "pan.mp4"], cwd=folder, check=True
    )
    return folder / "pan.mp4"


def _compare(path: Path, second: float | None, turns: int) -> dict[str, Any]:
    # ffmpeg takes the first frame from that time on, so rounding must not pass the frame.
    start = f"{1 if second is None else int(second * 1000) / 1000}"
    command = [*_FFMPEG, "-ss", start, "-i", str(path), "-frames:v", "1", "-pix_fmt", "rgb24", "-f", "rawvideo", "-"]
    data = path.read_bytes()
    ours = []
    theirs = []
    for _ in range(turns):
        before = _children_seconds()
        pixels = subprocess.check_output(command)
        theirs.append(_children_seconds() - before)
        before = time.process_time()
        image = video.picture(data, Limits(), second).image
        ours.append(time.process_time() - before)
    return {
        "ffmpeg_ms": 1000 * statistics.median(theirs),
        "cpu_ms": 1000 * statistics.median(ours),
        "ratio": median_ratio(ours, theirs),
        "levels": float(np.abs(np.asarray(image, np.int16).ravel() - np.frombuffer(pixels, np.uint8)).mean()),
    }


def _children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
