"""The fields with which a source speaks Cloudinary's API: `cloudinary_url` and `upload_presets`."""

import re
from typing import Self
from urllib.parse import quote, unquote

from pydantic import BaseModel, Field, ValidationInfo, field_validator, model_validator

from common.config.value_parsing import parse_value, strip_quotes
from common.domain.sources.cloudinary import API_VERSION, UploadPreset
from common.domain.sources.source import decoded_path
from common.errors import ImageNotFound

PRESET_NAME = re.compile(r"[A-Za-z0-9_.-]{1,128}")
# Cloudinary's console and our guide show the variable's name, too.
_NAME = re.compile(r"\A(?:export +)?CLOUDINARY_URL *=")
# The query is for the application's SDK.
_URL = re.compile(r"(?i:cloudinary)://([\w-]{1,128}):([^\s@<>?#]{1,256})@([\w-]{1,128})(?:[/?].*)?", re.ASCII)
_MASK = re.compile(r"[*•●]{3}")


def credentials(url: str) -> tuple[str, str, str]:
    """Returns the API key, the secret and the cloud's name.

    Raises ValueError, which doesn't show them.
    """
    # Quotes may be around the whole line, or around its value.
    value = _NAME.sub("", strip_quotes(url))
    found = _URL.fullmatch(strip_quotes(value))
    if found is None:
        raise ValueError(
            "must be cloudinary://API_KEY:API_SECRET@CLOUD_NAME, with the values that your application has"
        )
    api_key, encoded_secret, cloud_name = found.groups()
    secret = unquote(encoded_secret)
    if _MASK.search(secret):
        raise ValueError("its secret is masked. Reveal it in Cloudinary's console, or copy your application's value")
    if cloud_name == API_VERSION:
        raise ValueError(f"the cloud's name can't be {API_VERSION}")
    return api_key, secret, cloud_name


class OnePreset(BaseModel, extra="forbid", frozen=True, defer_build=True, coerce_numbers_to_str=True):
    folder: str | None = Field(None, max_length=200)
    max_bytes: int = Field(1 << 30, ge=1, lt=1 << 63)
    uploads_per_minute: int = Field(60, ge=1, le=1_000_000_000)
    unsigned: bool = True

    @model_validator(mode="before")
    @classmethod
    def _fields(cls, given: object) -> object:
        if given is None:
            return {}
        if not isinstance(given, dict):
            raise ValueError("must be fields, as in {folder: visitors}")
        fields = {str(name).lower().replace("-", "_"): value for name, value in given.items()}
        if fields.keys() - cls.model_fields.keys():
            raise ValueError(f"the fields of a preset are {', '.join(cls.model_fields)}")
        return fields

    @field_validator("*", mode="before")
    @classmethod
    def _normalize(cls, value: object, info: ValidationInfo) -> object:
        name = info.field_name or ""
        return parse_value(name, cls.model_fields[name].annotation, value)

    @field_validator("folder")
    @classmethod
    def _folder(cls, value: str | None) -> str | None:
        if value is None:
            return None
        folder = value.strip("/")
        try:
            return decoded_path(quote(folder)) if folder else ""
        except ImageNotFound, UnicodeError:
            raise ValueError("must be the name of a folder, as in visitors") from None

    @model_validator(mode="after")
    def _visitors_have_a_folder(self) -> Self:
        if self.unsigned and self.folder == "":
            raise ValueError("folder: unsigned uploads need a folder of their own, as in visitors")
        return self

    def named(self, name: str) -> UploadPreset:
        return UploadPreset(
            name=name,
            folder=self.folder or (name if self.unsigned else ""),
            max_bytes=self.max_bytes,
            uploads_per_minute=self.uploads_per_minute,
            unsigned=self.unsigned,
        )
