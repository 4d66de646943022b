"""Reads a list of imgproxy's options, and expands the presets among them.

A *preset* is a list of options that the operator has named, as in `thumb=rs:fill:100:100/q:70`. A URL uses it with
`preset:thumb`. The preset `default` applies to every URL. Options apply in order, so a later one overrides an earlier
one.

`Option` is one `name:argument…` as it was written. `Options` holds the values that a pipeline's options have set. A
*pipeline* is one part of a URL that is chained with `-`: `w:300/-/bl:2` has two.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import dropwhile, islice
from operator import attrgetter
from typing import NamedTuple

from common.domain.steps.arguments import printable
from common.errors import InvalidParameter
from gateway.dialects import Rights
from gateway.dialects.imgproxy.option_names import CHAIN, LONG_NAMES
from gateway.dialects.imgproxy.option_readers import apply_option
from gateway.dialects.imgproxy.option_syntax import is_off
from gateway.dialects.imgproxy.options import Options
from gateway.dialects.imgproxy.watermark import READERS as MARK_READERS

# The limit for one URL. The options of its presets count too.
MAX_OPTIONS = 200
_MAX_NAME_IN_MESSAGE = 50
_PARTS_OF_ADJUST = ("brightness", "contrast", "saturation")
# An unsigned URL may not change these options if a preset has turned them on.
_PROTECTIVE_OPTIONS = ("watermark", "blur_areas", "blur_detections")
# A URL that adds only these options to its presets can ask for only a limited number of pictures.
_ALLOWED_BESIDE_PRESETS = ("preset", "format", "page", "cachebuster", "expires", "filename", "return_attachment")


class Option(NamedTuple):
    """One `name:argument…` of a URL or a preset."""

    name: str  # the long name
    arguments: list[str]  # at least one
    pipeline: int = 0  # counted from 0; `_expand` sets it


Presets = Mapping[str, Sequence[Option]]


def read_options(
    segments: Sequence[str], presets: Presets, *, is_signed: bool = True, max_animation_frames: int = 1
) -> Options:
    """Applies the preset `default` and then a URL's options. Returns the options of the last pipeline.

    Args:
        segments: The URL's options, each as `name:argument…`.
        presets: The operator's presets, by name.
        is_signed: Whether the URL has a valid signature.
        max_animation_frames: The default of the option with this name.

    Raises:
        InvalidParameter: An option is unknown or has a wrong argument.
    """
    url_options = [_split_option(segment) for segment in segments[: MAX_OPTIONS + 1]]
    if "default" in presets:
        url_options.insert(0, Option("preset", ["default"]))

    options = _apply_all(Options(max_animation_frames=max_animation_frames), url_options, presets)
    if options.second and not is_signed:
        # Each distinct time is rendered and stored separately, so a visitor only gets steps of a tenth of a second.
        options.second = round(options.second, 1)
    options.rights = _rights(options, url_options, presets)
    return options


def read_presets(lines: Iterable[str]) -> Presets:
    """Reads lines such as `thumb=rs:fill:100:100/q:70`, and skips empty lines and comments.

    A preset may have options that this service lacks. Only the URLs that use such a preset are refused.

    Raises ValueError for a wrong line.
    """
    presets: dict[str, list[Option]] = {}
    name = ""
    try:
        for line in map(str.strip, lines):
            if line and not line.startswith("#"):
                name, segments = _split_preset(line)
                presets[name] = [_split_option(segment) for segment in segments]

        # A preset may use a later one, so the arguments can be checked only after all lines are read.
        for name in presets:
            _apply_all(Options(), [Option("preset", [name])], presets)
    except InvalidParameter as error:
        raise ValueError(f"in the preset {name!r}, {error.detail}") from None
    return presets


def is_option(segment: str) -> bool:
    """Returns whether a segment of a path has the form of an option."""
    return ":" in segment or segment == CHAIN


def _split_preset(line: str) -> tuple[str, list[str]]:
    """Returns a preset's name and the segments of its options."""
    name, _, text = line.partition("=")
    segments = text.strip().split("/")
    if not name or not all(map(is_option, segments)):
        raise ValueError(f"the preset {line!r} must be a name and options, as in thumb=rs:fill:100:100/q:70")
    return name.strip(), segments


def _split_option(segment: str) -> Option:
    if segment == CHAIN:
        return Option(CHAIN, [""])

    name, *arguments = segment.split(":")
    if name not in LONG_NAMES:
        raise InvalidParameter(printable(name, _MAX_NAME_IN_MESSAGE) or "option", "is not an option of imgproxy")
    # `co` is short for both contrast and crop_objects. `co:1.2` is the contrast, and `co:face` is crop_objects.
    if name == "co" and (len(arguments) > 1 or arguments[0][:1].isalpha()):
        return Option("crop_objects", arguments)
    return Option(LONG_NAMES[name], arguments)


def _apply_all(options: Options, unexpanded: Sequence[Option], presets: Presets) -> Options:
    """Applies each option to its pipeline, starting from `options`. Returns the options of the last pipeline."""
    expanded = list(islice(_expand(unexpanded, presets), MAX_OPTIONS + 1))
    if len(expanded) > MAX_OPTIONS:
        raise InvalidParameter("options", f"a URL may have {MAX_OPTIONS}, with those of its presets")

    for name, arguments, pipeline in sorted(expanded, key=attrgetter("pipeline")):
        while len(options.earlier_pipelines) < pipeline:
            options = options.next_pipeline()
        try:
            apply_option(options, name, arguments)
        except ValueError as error:
            raise InvalidParameter(name, str(error)) from None
    return options


def _expand(
    unexpanded: Sequence[Option], presets: Presets, pipeline: int = 0, enclosing: tuple[str, ...] = ()
) -> Iterator[Option]:
    """Yields the options with the numbers of their pipelines. A preset is followed by its own options.

    A preset's pipelines are counted from the pipeline that uses the preset. With `p=w:300/-/bl:2`, the URL
    `pr:p/h:200/-/sh:1` has the pipelines `w:300/h:200` and `bl:2/sh:1`.

    `enclosing` names the presets that are being expanded, so that a preset which includes itself doesn't recurse.
    """
    for name, arguments, _ in unexpanded:
        if name == CHAIN:
            pipeline += 1

        if name == "preset":
            for preset in arguments:
                _check_exists(preset, presets)
                yield Option("preset", [preset], pipeline)
                if preset not in enclosing:
                    yield from _expand(presets[preset], presets, pipeline, (*enclosing, preset))
        elif name == "adjust" and len(arguments) <= len(_PARTS_OF_ADJUST):
            for part, argument in zip(_PARTS_OF_ADJUST, arguments, strict=False):
                if argument:
                    yield Option(part, [argument], pipeline)
        else:
            yield Option(name, arguments, pipeline)


def _check_exists(preset: str, presets: Presets) -> None:
    if preset not in presets:
        raise InvalidParameter("preset", f"{printable(preset, _MAX_NAME_IN_MESSAGE)!r} is not in IMGPROXY_PRESETS")


def _rights(options: Options, url_options: Sequence[Option], presets: Presets) -> Rights:
    """Returns what the URL may do without a signature.

    A URL that only chooses presets is trusted, because the operator wrote them. For any other URL, the result lists
    the options that need a signature.
    """
    preset_uses = [option for option in url_options if option.name == "preset"]
    from_presets = list(_expand(preset_uses, presets))

    if preset_uses and all(option.name in _ALLOWED_BESIDE_PRESETS for option in url_options):
        leaves_preset_intact = _chooses_preset(preset_uses) and _keeps_page(options, from_presets)
        return Rights(is_preset=True, passes_presets_only=leaves_preset_intact)

    signed_only = [name for pipeline in options.pipelines for name in pipeline.effects]
    signed_only += _overridden_protections(options, url_options, from_presets)
    return Rights(signed_only=tuple(dict.fromkeys(signed_only)))


def _chooses_preset(preset_uses: Sequence[Option]) -> bool:
    """Returns whether the URL names a preset other than `default`, and doesn't follow it with `default`.

    A later `default` could undo the size of the chosen preset.
    """
    used = (preset for use in preset_uses for preset in use.arguments)
    chosen = list(dropwhile(lambda preset: preset == "default", used))
    return bool(chosen) and "default" not in chosen


def _keeps_page(options: Options, from_presets: Sequence[Option]) -> bool:
    """Returns whether the URL shows the page that its presets name, if they name one."""
    pages = [Option("page", option.arguments) for option in from_presets if option.name == "page"]
    return not pages or _apply_all(Options(), pages, {}).page == options.page


def _overridden_protections(
    options: Options, url_options: Sequence[Option], from_presets: Sequence[Option]
) -> list[str]:
    """Returns the protective options that are in force and that the URL sets itself.

    For example, `watermark:0` would remove a preset's watermark. That adds no step for a later check to refuse, so the
    option itself must need a signature.
    """
    in_force = {
        option.name for option in from_presets if option.name in _PROTECTIVE_OPTIONS and not is_off(option.arguments[0])
    }
    has_picture_watermark = any(pipeline.mark_opacity and not pipeline.mark_text for pipeline in options.pipelines)
    if has_picture_watermark:
        in_force.add("watermark")

    names_in_url = {"watermark" if option.name in MARK_READERS else option.name for option in url_options}
    return sorted(in_force & names_in_url)
