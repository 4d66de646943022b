"""What it costs the whole stack to read a phone's photo's date, and to store it."""

import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

import httpx
from PIL import ExifTags, Image

from bench import processes
from bench.camera_photos import phone_photo_without_exif
from bench.pipeline import ratio_with_margin
from bench.running import run_command, running
from bench.size.backlog import TIMEOUT_SECONDS, bearer, observed
from bench.size.library import ADD_USER, SETTINGS
from common.runtime.connections import DIRECT
from tests.support.files.pictures import with_exif

TURNS = 150
QUICK_TURNS = 3
WARM_UP_TURNS = 5
_DATE = "2019-05-04T10:20:30+02:00"


def measure_uploads(*, quick: bool) -> str:
    """Uploads the same picture in turns, with a phone's Exif block and with none, and says what the block costs."""
    plain = phone_photo_without_exif()
    dated = with_exif(plain, _phones_exif())
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), api_keys_only=True, **SETTINGS) as system,
        observed(system.environment["POSTGRES_URL"]) as database,
    ):
        headers = bearer(run_command(Path(folder), *ADD_USER, environment=system.environment))
        pids = [program.pid for program in (*system.gateways, *system.workers)]

        def cpu_seconds_when_idle() -> float:
            processes.wait_until_idle(*pids)
            return processes.cpu_seconds(*pids) + database.postgres_cpu_seconds()

        with httpx.Client(base_url=system.gateway_url, headers=headers, mounts=DIRECT, timeout=TIMEOUT_SECONDS) as http:
            cost = partial(_cpu_seconds_of_upload, http, cpu_seconds_when_idle)
            count = WARM_UP_TURNS + (QUICK_TURNS if quick else TURNS)
            turns = [(cost(dated, _DATE), cost(plain, None)) for _ in range(count)][WARM_UP_TURNS:]

    ratio, margin = ratio_with_margin([turn[0] for turn in turns], [turn[1] for turn in turns])
    return f"A phone's photo with a date takes {ratio:.3f} ± {margin or 0:.3f} of the CPU time of one without Exif."


def _cpu_seconds_of_upload(
    http: httpx.Client, cpu_seconds: Callable[[], float], photo: bytes, expected_date: str | None
) -> float:
    before = cpu_seconds()
    response = http.post("/api/v1/images", headers={"Prefer": "wait=30"}, files={"image": photo})
    image = response.raise_for_status().json()
    if image["status"] != "completed" or image["embedded"].get("taken_at") != expected_date:
        raise RuntimeError(f"the upload should be completed, with the date {expected_date}: {image}")
    return cpu_seconds() - before


def _phones_exif() -> bytes:
    exif = Image.Exif()
    exif.update({ExifTags.Base.Make: "Acme", ExifTags.Base.Model: "Phone 9", ExifTags.Base.Orientation: 1})
    exif.get_ifd(ExifTags.IFD.Exif).update(
        {
            ExifTags.Base.DateTimeOriginal: "2019:05:04 10:20:30",
            ExifTags.Base.OffsetTimeOriginal: "+02:00",
            ExifTags.Base.MakerNote: bytes(2000),
        }
    )
    return exif.tobytes().removeprefix(b"Exif\0\0")
