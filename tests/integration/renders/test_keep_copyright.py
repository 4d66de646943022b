"""KEEP_COPYRIGHT in a worker's own render processes, whose sandbox lets them import nothing."""

from common.config.settings import Settings
from common.domain.processings.processing import parse
from tests.support.files.credited_files import exif, saved, sources
from worker.app import open_renderer


async def test_the_setting_keeps_the_credit(tmp_path):
    source = tmp_path / "source"
    target = tmp_path / "target"
    of_windows = [
        saved("JPEG", exif=exif(fields)) for fields in ({315: b"Zo\xeb"}, {0x9C9D: "Zoë".encode("utf-16-le")})
    ]
    async with open_renderer(Settings(_env_file=None, keep_copyright=True, worker_processes=1)) as renderer:
        for content in (*sources(), *of_windows):
            source.write_bytes(content)
            await renderer.render(source, target, parse("flip"), "alice")
            assert "Zoë".encode() in target.read_bytes()
