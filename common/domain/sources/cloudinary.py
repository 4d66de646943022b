"""What a source needs in order to speak Cloudinary's API and URLs."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from common.domain.ids import time_of
from common.domain.images.image import KeyedOriginal
from common.domain.processings.processing import Processing
from common.domain.steps import Watermark
from common.formats import Format

PREFIX = "/cloudinary/"
# The API's paths begin with this in place of a cloud's name.
API_VERSION = "v1_1"
API_PREFIX = f"{PREFIX}{API_VERSION}/"


@dataclass(frozen=True, slots=True, kw_only=True)
class UploadPreset:
    """A name under which pictures may be uploaded, and its limits.

    `folder` has no slash at either end. `max_bytes` limits all pictures in it. `unsigned`: anybody may upload with it.
    """

    name: str
    folder: str
    max_bytes: int = 1 << 30
    uploads_per_minute: int = 60
    unsigned: bool = True


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Cloud:
    """The values of an application's CLOUDINARY_URL, and its upload presets by name.

    `foreign_paths`: the beginnings of public ids that belong to other sources, so that the API must leave them alone.
    """

    name: str
    api_key: str
    api_secret: str = field(repr=False)
    presets: Mapping[str, UploadPreset] = field(default_factory=dict)
    foreign_paths: tuple[str, ...] = ()


def version_of(image: KeyedOriginal) -> int:
    """Returns the version in a picture's URLs: the second in which it was uploaded."""
    return int(time_of(image.id))


def is_overwritten(image: KeyedOriginal, version: str) -> bool:
    """Whether a URL's version is that of a later upload."""
    return len(version) == 10 and version.isdecimal() and int(version) > version_of(image)


def is_free(cloud: Cloud, public_id: str, image: KeyedOriginal, steps: Processing) -> bool:
    """Whether no budget limits this variant: the whole picture in its usual format, with any default watermark.

    An application counts on an upload's own URL, and an image has only a few such variants. But anybody can fill the
    folder of an unsigned preset, so its pictures aren't free.
    """
    if any(preset.unsigned and public_id.startswith(f"{preset.folder}/") for preset in cloud.presets.values()):
        return False
    own = replace(steps, steps=tuple(each for each in steps.steps if not isinstance(each, Watermark)), format=None)
    kind = Format(image.content_type)
    usual = {kind, Processing().output_format(kind)}
    if image.width * image.height > kind.max_pixels or max(image.width, image.height) > kind.max_side:
        usual |= {Format.WEBP, Format.PNG}  # it can't be written in its own format
    return own == Processing() and steps.output_format(kind) in usual


def budget_name(source_name: str, preset: UploadPreset) -> str:
    """Returns the name of a preset's rate in `Ports.budgets`.

    No source's name has a slash.
    """
    return f"{source_name}/{preset.name}"
