"""Settings for which pictures are accepted, and what may be made of them.

A processing is a chain of steps, such as `resize:200x200|format:webp`. A preset is a processing that the operator has
named. A rendition is a named picture that is made from an upload with one processing.
"""

import re
from functools import cached_property

from pydantic import BaseModel, Field, ValidationInfo, field_validator

from common.domain.images.image import DEFAULT_MAX_RENDITIONS, DEFAULT_NAME, NO_PROCESSING
from common.domain.images.page_names import DEFAULT_MAX_PAGES
from common.domain.processings.presets import resolve
from common.domain.processings.processing import DEFAULT, Processing, parse
from common.errors import InvalidProcessing
from common.formats import Limits

_PRESET_NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


class PictureSettings(BaseModel, title="Pictures", defer_build=True):
    max_upload_bytes: int = Field(
        10_485_760, ge=1, description="largest file that can be uploaded in a form, with a token or an API key"
    )
    max_file_bytes: int = Field(
        52_428_800,
        ge=1,
        description="largest file of direct uploads, tickets, imports and sources",
    )
    max_pixels: int | None = Field(
        None,
        ge=1,
        description="maximum pixels (width × height) of an upload or a result; default: 65 million, and 260 million "
        "for an uploaded baseline JPEG",
    )
    max_frames: int = Field(Limits().frames, ge=1, description="maximum frames of an animation")
    max_total_pixels: int | None = Field(
        None,
        ge=1,
        description="maximum pixels of all frames of an animation together; default: 200 million for a result, and no "
        "limit for an upload",
    )
    max_result_bytes: int = Field(104_857_600, ge=1, description="largest file of a result")
    max_stored_bytes: int | None = Field(
        None,
        ge=1,
        description="maximum bytes that an account may have stored, originals and results together; default: no limit",
    )
    max_renditions: int = Field(
        DEFAULT_MAX_RENDITIONS, ge=1, le=1000, description="maximum pictures that are made from one upload"
    )
    max_pages: int = Field(
        DEFAULT_MAX_PAGES,
        ge=1,
        le=10_000,
        description="maximum pages that page:all makes from one upload, over all of its names; they don't count "
        "towards MAX_RENDITIONS",
    )
    presets: dict[str, str] = Field(
        {}, description="names for processings, as in thumb=resize:200x200; clients write @name"
    )
    presets_only: bool = Field(
        False,
        description="refuse every processing that is not a preset; an upload that names no processing is still "
        "accepted",
    )
    default_processing: str = Field(
        DEFAULT,
        description="processing of an upload that names no processing and no rendition. Give steps, a preset as "
        "@NAME, or none to store only the original",
    )
    private_uploads: bool = Field(
        False,
        description="make every new upload private unless it says private=false. Stored images and the copies of "
        "sources stay as they are",
    )
    keep_copyright: bool = Field(
        False,
        description="copy the author, copyright, credit line, licence and the label of a generated picture into new "
        "results; all other metadata is still removed",
    )
    read_position: bool = Field(
        False,
        description="store the coordinates that a photo's file has, and show them in its image's embedded.position. "
        "Results never have them",
    )

    @field_validator("presets")
    @classmethod
    def _check_presets(cls, value: dict[str, str]) -> dict[str, str]:
        for name, text in value.items():
            if not _PRESET_NAME.fullmatch(name):
                raise ValueError(f"a preset's name may contain letters, digits, _ and -, unlike {name!r}")
            try:
                parse(text, takes_all_pages=True)
            except InvalidProcessing as error:
                raise ValueError(f"{name}: {error.detail}") from None
        return value

    @field_validator("default_processing")
    @classmethod
    def _check_default_processing(cls, value: str, info: ValidationInfo) -> str:
        text = value.strip() or DEFAULT
        presets = info.data.get("presets", {})  # absent if PRESETS has failed its own check
        if text.lower() == NO_PROCESSING:
            return NO_PROCESSING
        try:
            resolve(text, _parsed(presets), presets_only=False, takes_all_pages=True)
        except InvalidProcessing as error:
            if text in presets:
                raise ValueError(f"for the preset, write @{text}") from None
            raise ValueError(error.detail) from None
        return text

    @property
    def limits(self) -> Limits:
        """The limits for uploads and results.

        By default, uploaded JPEGs and animations may be larger than results. A limit that the operator has set applies
        to them too.
        """
        defaults = Limits()
        return Limits(
            pixels=self.max_pixels or defaults.pixels,
            frames=self.max_frames,
            total_pixels=self.max_total_pixels or defaults.total_pixels,
            result_bytes=self.max_result_bytes,
            takes_large_jpegs=self.max_pixels is None,
            takes_large_animations=self.max_total_pixels is None,
        )

    @cached_property
    def named_processings(self) -> dict[str, Processing]:
        """The parsed presets, by name."""
        return _parsed(self.presets)

    @cached_property
    def default_renditions(self) -> dict[str, Processing]:
        """The renditions that an upload gets if it asks for no processing and no rendition.

        PRESETS_ONLY doesn't apply, because the operator chose the steps.
        """
        if self.default_processing == NO_PROCESSING:
            return {}
        steps = resolve(self.default_processing, self.named_processings, presets_only=False, takes_all_pages=True)
        return {DEFAULT_NAME: steps}


def _parsed(presets: dict[str, str]) -> dict[str, Processing]:
    return {name: parse(text, takes_all_pages=True) for name, text in presets.items()}
