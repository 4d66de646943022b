"""Reads `preset` and `steps`. imgix has neither: each stands for a whole processing in this service's own syntax."""

from collections.abc import Mapping
from typing import NamedTuple

from common.domain.delivery.link import parse_link_steps
from common.domain.processings.presets import resolve
from common.domain.processings.processing import Processing, check_one_picture
from common.errors import InvalidParameter, InvalidProcessing


class CustomSteps(NamedTuple):
    """The value of the parameter `steps`."""

    processing: Processing
    has_auto_format: bool  # It has `format:auto`, which a Processing can't hold.


def parse_steps(text: str) -> CustomSteps:
    """Parses the value of `steps`, which may be empty.

    Raises InvalidParameter.
    """
    if not text:
        return CustomSteps(Processing(), has_auto_format=False)
    try:
        processing, has_auto_format = parse_link_steps(text)
    except InvalidProcessing as error:
        raise InvalidParameter("steps", error.detail) from None
    return CustomSteps(processing, has_auto_format)


def find_preset(name: str, presets: Mapping[str, Processing]) -> Processing:
    """Returns the preset with this name, or a processing that does nothing if the name is empty.

    Raises InvalidParameter.
    """
    if not name:
        return Processing()
    try:
        preset = resolve(f"@{name.removeprefix('@')}", presets, presets_only=True, takes_all_pages=True)
    except InvalidProcessing:
        known = ", ".join(presets) or "none"
        raise InvalidParameter("preset", f"takes a preset's name; the presets are: {known}") from None
    check_one_picture(preset)
    return preset
