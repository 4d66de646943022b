"""Gives a URL's processing the quality and the format that the URL leaves to the service."""

from dataclasses import replace

from common.domain.processings.processing import MAX_STEPS, Processing
from common.domain.processings.quality import same_look
from common.domain.sources.optimizations import Optimizations
from common.formats import Format
from gateway.dialects import Original, UrlOptions
from gateway.dialects.canonical import canonical


def lighter_canonical(steps: Processing, original: Original, options: UrlOptions) -> Processing:
    """Returns the canonical processing, with the quality of the URL's `look` and a format that browsers show.

    Raises InvalidProcessing.
    """
    lighter = steps
    picks_format = bool(options.auto_formats)
    if Optimizations.PNG in options.optimizations and steps.output_format(original.kind) is Format.TIFF:
        lighter = replace(lighter, format=Format.PNG if steps.lossless else Format.JPEG)
    if options.look and not steps.lossless:
        # A format that is picked later translates the quality then.
        quality = options.look if picks_format else same_look(options.look, lighter.output_format(original.kind))
        lighter = replace(lighter, quality=quality)
    made = canonical(lighter, original, picks_format=picks_format)
    # Workers parse the text. A text that is at its limits has no room for a quality or a format.
    text = (replace(made, format=Format.AVIF) if picks_format else made).canonical
    is_too_long = text.count("|") >= MAX_STEPS or len(text) > made.max_text
    return canonical(steps, original, picks_format=picks_format) if is_too_long else made
