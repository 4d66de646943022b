"""Calls the plugins' `load` and `draw`, and checks what they return."""

from PIL import Image

from common.domain.steps.plugin import PluginStep
from common.formats import Size
from common.runtime.plugins import load_plugins, plugin_steps

_MODES = ("L", "LA", "RGB", "RGBA")
# By the step's name. The worker's self-test meets the error, and stops the start with it.
_LOAD_ERRORS: dict[str, BaseException] = {}


def prepare_plugins() -> None:
    """Calls each plugin's `load`.

    The fork server calls this before it forks.
    """
    load_plugins()
    for step in plugin_steps():
        try:
            step.declared.load()
        except (Exception, SystemExit) as error:  # noqa: BLE001 - a plugin's code may raise anything
            _LOAD_ERRORS[step.name] = error


def draw_with_plugin(image: Image.Image, step: PluginStep, size: Size) -> Image.Image:
    """Applies a plugin's step to one frame, and checks the result.

    Raises PluginFailed, or MemoryError.
    """
    if cause := _LOAD_ERRORS.get(step.name):
        raise step.failure(f"load raised {cause!r}") from cause
    # The picture is copied in both directions: an animation's next frame may build on the picture, and a plugin may
    # return one that it keeps. The copy can also be written to, which a result of the kernels can't.
    given = image.convert("RGBA" if image.mode.endswith("A") else "RGB")
    try:
        result = step.declared.draw(given, **step.values)
        if isinstance(result, Image.Image) and result is not given:
            result = result.copy()
    except MemoryError:
        raise
    except (Exception, SystemExit) as error:
        raise step.failure(f"draw raised {error!r}") from error
    if not isinstance(result, Image.Image):
        raise step.failure(f"draw must return a picture, not {type(result).__name__}")
    if result.size != size:
        raise step.failure(f"draw must return the size {size}, which its method size declares, not {result.size}")
    if result.mode not in _MODES:
        raise step.failure(f"draw must return one of the modes {', '.join(_MODES)}, not {result.mode}")
    result.info = {}
    return _with_right_alpha(result, image, step)


def _with_right_alpha(result: Image.Image, before: Image.Image, step: PluginStep) -> Image.Image:
    """Keeps the picture's alpha, and lets a plugin add alpha only if it declares that.

    The gateway has chosen the format by that declaration.
    """
    had_alpha = before.mode.endswith("A")
    has_alpha = result.mode.endswith("A")
    if had_alpha and not has_alpha:
        if result.size != before.size:
            raise step.failure("draw must keep the picture's alpha if it changes the size")
        result.putalpha(before.getchannel("A"))
    elif has_alpha and not (had_alpha or step.adds_alpha):
        if result.getchannel("A").getextrema() != (255, 255):
            raise step.failure("draw made parts transparent, which needs adds_alpha = True")
        return result.convert(result.mode.removesuffix("A"))
    return result
