"""Reads a URL's chain of transformations, such as `c_fill,w_400,h_300/e_sharpen/l_logo`, into actions.

An action is a step, or becomes steps once the picture's size at that point of the chain is known.

The `dpr` (device pixel ratio) multiplies lengths in pixels, but only from the first resize on. In
`c_crop,w_100/w_50/r_10/dpr_2`, the crop takes 100 of the original's pixels, the resize makes 100, and the radius is 20.
"""

from collections.abc import Mapping
from fractions import Fraction

from common.domain.processings.presets import resolve
from common.domain.processings.processing import MAX_STEPS, Processing, check_one_picture
from common.domain.steps import Step, Trim
from common.domain.steps.arguments import printable
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from gateway.dialects.background_removal import background_remover, refusal_of
from gateway.dialects.cloudinary.caption import Caption
from gateway.dialects.cloudinary.effects import Region, read_effects, read_redaction
from gateway.dialects.cloudinary.layers import read_layer
from gateway.dialects.cloudinary.parameters import Parameters
from gateway.dialects.cloudinary.sizing import Sizing, read_sizing
from gateway.dialects.imgix.output import merged
from gateway.dialects.values import on_white
from gateway.dialects.watermarks import Mark

Action = Step | Sizing | Caption | Region


class Chain:
    """Collects the actions and the output options of a URL's transformations, in their order."""

    def __init__(self, presets: Mapping[str, Processing], dpr: Fraction) -> None:
        self.actions: list[Action] = []
        self.marks: list[Mark] = []  # the watermarks
        self.output = Processing()  # the presets' output options and the background
        self._presets = presets
        self._preset_count = 0
        self._adds_to_presets = False  # the URL has an action or a background besides its presets
        self._dpr = dpr
        # The factor for lengths at this point of the chain: 1 before the first resize, and the `dpr` after it.
        self._applied_dpr = Fraction(1)

    @property
    def is_single_preset(self) -> bool:
        """Whether the chain names one preset and adds nothing to it."""
        return self._preset_count == 1 and not self._adds_to_presets

    @property
    def enlarges(self) -> bool:
        """Whether a transformation names a size, and a mode that enlarges the picture to that size."""
        return any(isinstance(action, Sizing) and action.enlarges for action in self.actions)

    def read(self, transformations: list[Parameters]) -> None:
        """Reads the transformations into `actions`, `marks` and `output`. Raises InvalidParameter.

        Within one transformation, the order of the calls below is the order of the steps.
        """
        unsupported: list[str] = []
        for parameters in _join_split_layers(transformations):
            if parameters.is_layer:
                self._read_layer(parameters)
            else:
                self._read_presets(parameters)
                self._read_redaction(parameters)
                self._read_background_removal(parameters)
                self._read_sizing(parameters)
                self._read_effects(parameters)
                self._read_background(parameters)
            parameters.note_ignored()
            unsupported += parameters.unsupported_names()
        if unsupported:
            raise refusal_of(list(dict.fromkeys(unsupported)))

    def _read_layer(self, parameters: Parameters) -> None:
        parameters.mark_read("fl_layer_apply")
        layer = read_layer(parameters, self._applied_dpr)
        if isinstance(layer, Mark):
            self.marks.append(layer)
            # The watermark's file isn't looked up yet, so a placeholder keeps its position among the steps.
            self._add_own_action(layer.placeholder_step)
        else:
            self._add_own_action(layer)

    def _read_presets(self, parameters: Parameters) -> None:
        """Reads Cloudinary's named transformations, as in `t_thumb` or `t_thumb.gray`."""
        names = parameters.text("t")
        if not names:
            return
        for name in names.split(".", maxsplit=MAX_STEPS):
            preset = self._find_preset(name)
            self.actions += preset.steps
            self.output = merged(self.output, preset)
            self._preset_count += 1

    def _find_preset(self, name: str) -> Processing:
        try:
            preset = resolve(f"@{name}", self._presets, presets_only=True, takes_all_pages=True)
        except InvalidProcessing:
            advice = "there is no preset with this name; add it to PRESETS"
            raise InvalidParameter(f"t_{printable(name)}", advice) from None
        check_one_picture(preset)
        return preset

    def _read_redaction(self, parameters: Parameters) -> None:
        redaction = read_redaction(parameters, self._applied_dpr)
        if redaction is None:
            return
        # A region's position depends on the picture's size, and only the worker learns the size after a trim.
        if isinstance(redaction, Region) and self._has_trim():
            raise UnsupportedOptions(["e_trim before a region"])
        self._add_own_action(redaction)

    def _read_background_removal(self, parameters: Parameters) -> None:
        if "e_background_removal" not in parameters.unread:
            return
        # Without a plugin that removes backgrounds, the effect stays unread, and `read` refuses it.
        if remover := background_remover():
            parameters.mark_read("e_background_removal")  # its argument only chooses how fine the edges are
            self._add_own_action(remover)

    def _read_sizing(self, parameters: Parameters) -> None:
        sizing = read_sizing(parameters, self._dpr, self._applied_dpr)
        if sizing is None:
            return
        if sizing.needs_size and self._has_trim():
            raise UnsupportedOptions(["e_trim before a size that depends on it"])
        self._add_own_action(sizing)
        if sizing.width or sizing.height:
            self._applied_dpr = sizing.dpr

    def _read_effects(self, parameters: Parameters) -> None:
        for step in read_effects(parameters, self._applied_dpr):
            self._add_own_action(step)
        if parameters.unread.get("o") == "100":  # full opacity changes nothing
            parameters.mark_read("o")

    def _read_background(self, parameters: Parameters) -> None:
        """Reads `b_`. A colour becomes the background; `b_auto` and `b_blurred` are ignored."""
        background = parameters.unread.get("b", "")
        if background.startswith("gen_fill"):
            raise UnsupportedOptions(["b_gen_fill"])
        if background.startswith(("auto", "blurred")):
            kind = parameters.text("b").partition(":")[0]
            parameters.ignored.append(f"b_{printable(kind)}")
        elif colour := parameters.colour("b"):
            output = merged(self.output, Processing(background=on_white(colour)))
            if output != self.output:
                self.output = output
                self._adds_to_presets = True

    def _add_own_action(self, action: Action) -> None:
        """Adds an action that the URL asks for itself, and not through a preset."""
        self.actions.append(action)
        self._adds_to_presets = True

    def _has_trim(self) -> bool:
        return any(isinstance(action, Trim) for action in self.actions)


def _join_split_layers(transformations: list[Parameters]) -> list[Parameters]:
    """Makes one transformation of each layer that is written as several, as in `l_logo/w_100/fl_layer_apply,g_north`.

    Without `fl_layer_apply`, a layer has only its own transformation.
    """
    joined: list[Parameters] = []
    layer_index = None
    for parameters in transformations:
        if parameters.is_layer:
            layer_index = len(joined)
        joined.append(parameters)
        if layer_index is not None and "fl_layer_apply" in parameters.unread:
            _merge_into_layer(joined[layer_index], joined[layer_index + 1 :])
            del joined[layer_index + 1 :]
    return joined


def _merge_into_layer(layer: Parameters, parts: list[Parameters]) -> None:
    """Moves the parameters of `parts` into the layer. A repeated name is refused, since only one value could stay."""
    for part in parts:
        if repeated := layer.unread.keys() & part.unread.keys():
            raise UnsupportedOptions([f"{printable(min(repeated))} twice in a layer"])
        layer.unread |= part.unread
