"""Reports parameters that no source allows without a signature.

A browser would only show a broken picture.
"""

import logging
import re
from collections.abc import Mapping

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from image_processor_client.sources import Parameter
from image_processor_client.steps import encode_quoted_texts

# A source's `unsigned` can allow the parameter `steps` only for a plugin's steps, which have other names than these.
BUILT_IN_STEP = re.compile(
    r"""
      resize | gr[ae]yscale | rotate | flip | mirror | blur | sharpen | crop | pad | trim | watermark | margin | corners
    | brightness | contrast | saturation | pixelate | text | recolor | redact | overlay | dpi | whiten
    | format | quality | background | frame | page | second | gamut | effort | max-bytes
    """,
    re.VERBOSE,
)
logger = logging.getLogger(__name__)


def needing_signature(parameters: Mapping[str, Parameter]) -> str | None:
    """Names a parameter that surely needs a signature.

    Others, such as `blur` and `txt`, depend on the source's `unsigned`.
    """
    values = {name.lower(): str(value).strip() for name, value in parameters.items() if value is not None}
    if values.get("s"):
        return None
    for name in ("mark", "m", "mark64", "m64"):
        if values.get(name):
            return f"The parameter {name}"
    steps = encode_quoted_texts(values.get("steps", "")).lower().replace(" ", "").split("|")
    # `format:auto` needs no signature beside a plugin's steps, so it is checked only if there is no other step.
    for step in [each for each in steps if each != "format:auto"] or steps:
        if BUILT_IN_STEP.fullmatch(name := step.partition(":")[0]):
            return f"The step {name}"
    return None


def report_unsigned(parameters: Mapping[str, Parameter]) -> None:
    """Reports parameters that need a signature.

    With DEBUG, it raises ImproperlyConfigured. Otherwise it logs an error, so that the rest of the page is still shown.
    """
    if subject := needing_signature(parameters):
        message = (
            f"{subject} needs a signed URL, so the service will refuse this picture with 403. "
            'Set IMAGE_PROCESSOR["link_key"] to the first of the service\'s LINK_KEYS.'
        )
        if settings.DEBUG:
            raise ImproperlyConfigured(message)
        logger.error(message)
