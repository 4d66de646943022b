"""Examines this machine: which programs run on it, and whether it has what a worker needs to render pictures."""

import asyncio
import os
import sys
from importlib.util import find_spec
from urllib.parse import urlsplit

from cli.api.api_client import is_service
from cli.one_process.server_settings import IN_CONTAINER
from cli.one_process.settings import service_using
from cli.server.doctor.finding import Finding, Grade
from common.config.settings import Settings
from common.domain.processings.cost import HAS_SIMD
from common.formats import Format
from common.ports.renderer import INSTALL_MODELS
from common.runtime.face_models import are_installed
from common.runtime.plugins import plugin_names
from worker.pool.sandbox import SANDBOX_NEEDS
from worker.selftest import INSTALL_PACKAGES, missing_packages

_SANDBOX_TEST_SCRIPT = "from worker.pool.sandbox import try_sandbox; try_sandbox()"


def installed_extras() -> dict[str, bool]:
    """Returns whether each extra is installed, by its name, such as `video`.

    An extra is an optional package that some file formats need. A source enables those formats by the same name.
    """
    return {
        str(file_format.traits.opt_in): bool(find_spec(file_format.traits.optional_package or ""))
        for file_format in Format
        if file_format.needs_extra
    }


async def examine_packages() -> Finding:
    """Warns if a package that every worker needs is missing, and otherwise lists which extras are installed."""
    missing = missing_packages()
    if missing:
        return Finding(level=Grade.WARNING, detail="; ".join(missing), advice=INSTALL_PACKAGES)
    extras_summary = "".join(
        f"; extra {name}: {'yes' if is_installed else 'no'}" for name, is_installed in installed_extras().items()
    )
    return Finding(detail=f"those for SVG, text and PDF are installed{extras_summary}")


async def examine_kernels() -> Finding:
    """Says whether pillow-simd's kernels, its faster routines for resizing and blurring, are in use.

    Everything works without them, so the finding is OK either way.
    """
    if HAS_SIMD:
        return Finding(detail="pillow-simd's kernels are in use")
    return Finding(detail="pillow-simd's kernels aren't in use, so resizing and blurring take longer")


async def examine_sandbox() -> Finding:
    """Checks that the sandbox, in which workers decode untrusted pictures, works on this machine.

    A process can't leave the sandbox, so a child process enters it. The child exits with 0 if it can't open a file.
    """
    # The child must import the same code as this process. `-P` keeps the current directory off its path.
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-P", "-c", _SANDBOX_TEST_SCRIPT, env=environment, stderr=asyncio.subprocess.DEVNULL
    )
    if await process.wait() == 0:
        return Finding(detail="it works: a process in it couldn't open a file")
    return Finding(
        level=Grade.WARNING,
        detail="there is none, so a fault in a decoder could expose files and other accounts' pictures",
        advice=f"It needs {SANDBOX_NEEDS}. Without it, take only pictures that you trust.",
    )


async def examine_face_models(settings: Settings) -> Finding:
    if await asyncio.to_thread(are_installed, settings.models_dir):
        return Finding(detail=f"they are in {settings.models_dir}")
    if await has_only_gateway(settings):
        return Finding(detail="they aren't checked, because a gateway doesn't need them; run `doctor` in a worker too")
    detail = f"they are missing or damaged in {settings.models_dir}, so `fill:face` and `redact:faces` don't work"
    return Finding(level=Grade.WARNING, detail=detail, advice=f"Run: {INSTALL_MODELS}")


async def list_plugins() -> Finding:
    """Lists the installed plugins.

    There is nothing to check: a faulty plugin would have stopped this command when the settings were loaded.
    """
    return Finding(detail=", ".join(plugin_names()))


async def examine_server(settings: Settings) -> Finding:
    """Checks that a server uses the data folder, and warns if other machines reach it without TLS."""
    address = service_using(settings.data_dir)
    url = urlsplit(settings.base_url)
    if not address:
        return Finding(
            level=Grade.WARNING, detail="no server uses this folder", advice="Start it: image-processor serve"
        )
    detail = f"runs on port {urlsplit(address).port}, for {settings.base_url}"
    if url.scheme == "http" and url.hostname not in ("localhost", "127.0.0.1", "::1"):
        advice = "Others on the network can read API keys. Put a proxy with TLS in front of it, and give --url with https://."
        return Finding(level=Grade.WARNING, detail=detail, advice=advice)
    return Finding(detail=detail)


async def has_only_gateway(settings: Settings) -> bool:
    """Returns whether this container or machine has a gateway, and no worker."""
    if settings.is_one_process:
        return False
    return await _has_service_on(settings.gateway_port) and not await _has_service_on(settings.worker_port)


async def has_only_worker(settings: Settings) -> bool:
    """Returns whether this container or machine has a worker, and no gateway."""
    if settings.is_one_process or await _has_service_on(settings.gateway_port):
        return False
    # A container runs one program. If that isn't a gateway, it is taken for a worker, even if that doesn't respond.
    return bool(os.getenv(IN_CONTAINER)) or await _has_service_on(settings.worker_port)


async def _has_service_on(port: int) -> bool:
    return await asyncio.to_thread(is_service, f"http://127.0.0.1:{port}")
