"""Checks that this installation renders pictures correctly.

Libraries differ from machine to machine, and this finds a wrong one before it spoils anybody's picture.

Writes a small picture in each format, and reads it back. Of a format that is only read, it reads the record's sample.
"""

from base64 import b64decode
from importlib.util import find_spec
from typing import NoReturn

from common.domain.processings.processing import Processing, parse
from common.domain.steps.plugin import PluginStep
from common.errors import PictureRefused, RenderFailed, WrongConfiguration
from common.formats import Format
from common.observability.telemetry import log
from common.ports.renderer import Renderer, ResultBuffer
from common.runtime.plugins import plugin_names, plugin_steps

# 32 × 32 pixels: red, green / blue, white.
_PICTURE = b64decode(
    "iVBORw0KGgoAAAANSUhEUgAAACAAAAAgCAIAAAD8GO2jAAAAMElEQVR42u3NwQkAMAwDMe+/dDqDHyEUZO5rlEmqMssBAAAA4ARoH+0AAAAA8AXwAK5N+kxHCN2J"
    "AAAAAElFTkSuQmCC"
)
_OWNER = ""  # of no token
_SIDE = 8
_PLUGIN_SIDE = 256
_READ_BACK = parse(f"resize:{_SIDE}|grayscale|format:bmp")
# The gray levels that red, green, blue and white must have (BT.601), and how far lossy formats may be off.
_LEVELS = (76, 150, 29, 255)
_TOLERANCE = 8
# The service starts without these modules. Each has the name of its package, and what needs it.
_DRAWING_MODULES = {"resvg": ("resvg", "SVG and text"), "pypdfium2_raw": ("pypdfium2", "PDF")}
INSTALL_PACKAGES = "Install the service with Python 3.14, on x86-64 or arm64: there, every package has a wheel."


def missing_packages() -> list[str]:
    """Says which packages are missing, and what doesn't work without each."""
    return [
        f"the package {package} is missing, so {pictures} can't be drawn"
        for module, (package, pictures) in _DRAWING_MODULES.items()
        if not find_spec(module)
    ]


async def check_rendering(renderer: Renderer) -> None:
    """Checks each format and each plugin.

    Raises WrongConfiguration, which says which one fails, and why.
    """
    for missing in missing_packages():
        log.warning(missing, advice=INSTALL_PACKAGES)
    for kind in Format:
        package = kind.traits.optional_package
        if (kind.is_written or kind.traits.sample) and (not package or find_spec(package)):
            await _check(renderer, kind)
    for step in plugin_steps():
        await _check_plugin(renderer, step)
    if plugins := plugin_names():
        log.info("plugins loaded", steps=plugins)


async def _check_plugin(renderer: Renderer, step: type[PluginStep]) -> None:
    """Draws the first example in the sandbox, where a plugin can't import a module or open a file."""
    try:
        await _render(renderer, _PICTURE, parse(f"resize:{_PLUGIN_SIDE}|{step.examples[0]}|format:jpeg"))
    except PictureRefused:
        pass  # the example may be meant for another size
    except (RenderFailed, RuntimeError) as error:
        why = " ".join(str(error.__cause__ or error).split())
        advice = "A step must import modules and read files in its method load. Correct the plugin, or uninstall it."
        raise WrongConfiguration(f"plugin {step.package}", f"{why}. {advice}") from None


async def _render(renderer: Renderer, source: bytes, steps: Processing) -> bytes:
    target = ResultBuffer(_too_large)
    await renderer.render(source, target, steps, _OWNER)
    return target.content if isinstance(target.content, bytes) else _too_large()


def _too_large() -> NoReturn:
    raise RuntimeError("a tiny picture has a result of megabytes")


async def _check(renderer: Renderer, kind: Format) -> None:
    try:
        written = (
            await _render(renderer, _PICTURE, parse(f"format:{kind.label}")) if kind.is_written else kind.traits.sample
        )
        bitmap = await _render(renderer, written, _READ_BACK)
    except (RenderFailed, RuntimeError) as error:
        raise _wrong(kind, str(error).strip().splitlines()[-1]) from error
    # A BMP's rows come last, the lowest one first.
    pixels = bitmap[-_SIDE * _SIDE :]
    levels = pixels[-_SIDE], pixels[-1], pixels[0], pixels[_SIDE - 1]
    if any(abs(level - right) > _TOLERANCE for level, right in zip(levels, _LEVELS, strict=True)):
        raise _wrong(kind, f"the corners of a test picture have the levels {levels}, not {_LEVELS}")


def _wrong(kind: Format, why: str) -> WrongConfiguration:
    return WrongConfiguration(
        "installation",
        f"{kind.name} pictures come out wrong here: {why}. Install the packages that scripts/setup installs.",
    )
