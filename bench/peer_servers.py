"""Starts thumbor and imgproxy on a folder of pictures.

Each listens on loopback only.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from bench import processes
from bench.installed import IMGPROXY, THUMBOR
from tests.support.polling import wait_until
from tests.support.running.stack import Process, free_port


@contextmanager
def thumbor_server(folder: Path, pictures: Path, quality: int) -> Iterator[tuple[str, int]]:
    """Runs a thumbor, and yields its address and process id.

    It reads `pictures`, and stores its results in a new `folder`.
    """
    port = free_port()
    settings = {
        "LOADER": "thumbor.loaders.file_loader",
        "FILE_LOADER_ROOT_PATH": str(pictures),
        "STORAGE": "thumbor.storages.no_storage",
        "RESULT_STORAGE": "thumbor.result_storages.file_storage",
        "RESULT_STORAGE_FILE_STORAGE_ROOT_PATH": str(folder / "results"),
        "RESULT_STORAGE_STORES_UNSAFE": True,
        "QUALITY": quality,
    }
    folder.mkdir()
    configuration = folder / "thumbor.conf"
    configuration.write_text("".join(f"{name} = {value!r}\n" for name, value in settings.items()), encoding="utf-8")
    arguments = ["--ip", "127.0.0.1", "--port", str(port), "--conf", str(configuration)]
    with _started(THUMBOR.name, arguments, {}, folder, THUMBOR.command, port) as pid:
        yield f"http://127.0.0.1:{port}", pid


@contextmanager
def imgproxy_server(pictures: Path, settings: dict[str, str]) -> Iterator[tuple[str, int]]:
    """Yields the address and the process id of an imgproxy that reads the folder.

    Like ours, it logs only warnings.
    """
    port = free_port()
    own = {
        "IMGPROXY_BIND": f"127.0.0.1:{port}",
        "IMGPROXY_LOCAL_FILESYSTEM_ROOT": str(pictures),
        "IMGPROXY_LOG_LEVEL": "warn",
    }
    with _started(IMGPROXY, [], settings | own, pictures.parent, [IMGPROXY], port) as pid:
        yield f"http://127.0.0.1:{port}", pid


@contextmanager
def _started(
    name: str, arguments: list[str], environment: dict[str, str], folder: Path, program: list[str], port: int
) -> Iterator[int]:
    """Yields the process id of a program that listens on the port."""
    process = Process(arguments, environment, folder / f"{name}.log", program)

    def listens() -> bool:
        if not process.is_running():
            raise RuntimeError(f"{name} ended while it started:\n{process.log.read_text()[-2000:]}")
        return processes.listening(port) is not None

    try:
        wait_until(listens, f"{name}; its log: {process.log}", 60)
        yield process.pid
    finally:
        with suppress(Exception):
            process.stop()
        process.kill()
