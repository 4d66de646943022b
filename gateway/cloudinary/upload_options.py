"""Reads the options of an upload in Cloudinary's form, and checks that its sender may use them.

A signed upload may choose its public id, and change its picture. An *unsigned* upload names an upload preset in place
of a signature. It gets a random public id in the preset's folder.
"""

import re
import secrets
import string
from dataclasses import dataclass, field
from typing import NamedTuple

from common.domain.images.access_control import ACCESS_CONTROL
from common.domain.images.filenames import safe_name
from common.domain.images.label_checks import checked_tags
from common.domain.images.window import Window
from common.domain.sources.cloudinary import Cloud, UploadPreset
from common.errors import BadRequest, InvalidParameter
from gateway.cloudinary.access_control import read_window
from gateway.cloudinary.fields import Fields, build_public_id, parse_context
from gateway.cloudinary.signatures import check_signature

MAX_EAGER = 10
_RANDOM_ID_LENGTH = 20
_RANDOM_SUFFIX_LENGTH = 6
_MAX_STEM_LENGTH = 200

# The fields of an upload that this service uses.
_USED_FIELDS = (
    "timestamp",
    "upload_preset",
    "type",
    "access_mode",
    ACCESS_CONTROL,
    "public_id",
    "folder",
    "public_id_prefix",
    "asset_folder",
    "use_asset_folder_as_public_id_prefix",
    "use_filename",
    "unique_filename",
    "filename_override",
    "overwrite",
    "tags",
    "context",
    "allowed_formats",
    "format",
    "transformation",
    "eager",
    "eager_async",
)
# With these fields, the application expects that the picture, or a part of it, is kept from the public.
# This service can't do that, and ignoring the field would publish the picture.
_REFUSED_FIELDS = ("moderation", "eval", "background_removal")
# These fields ask for analyses, notifications and the like. The same picture is stored without them.
_IGNORED_FIELDS = (
    "accessibility_analysis",
    "async",
    "auto_chaptering",
    "auto_tagging",
    "auto_transcription",
    "backup",
    "batch_id",
    "callback",
    "categorization",
    "cinemagraph_analysis",
    "clear_invalid",
    "colors",
    "custom_coordinates",
    "detection",
    "discard_original_filename",
    "display_name",
    "eager_notification_url",
    "exif",
    "face_coordinates",
    "faces",
    "headers",
    "image_metadata",
    "invalidate",
    "media_metadata",
    "metadata",
    "notification_url",
    "ocr",
    "on_success",
    "phash",
    "proxy",
    "quality_analysis",
    "quality_override",
    "raw_convert",
    "regions",
    "responsive_breakpoints",
    "return_delete_token",
    "similarity_search",
    "source",
    "unique_display_name",
    "use_filename_as_display_name",
    "visual_search",
)
# An upload's signature covers each of these fields that the request has.
SIGNED_NAMES = frozenset((*_USED_FIELDS, *_REFUSED_FIELDS, *_IGNORED_FIELDS))


@dataclass(frozen=True, slots=True, kw_only=True)
class CloudUploadOptions:
    """The options of an upload.

    Attributes:
        has_chosen_id: No part of the public id is random, so another picture may have that id already.
        overwrite: The upload replaces a picture that has the same public id.
        filename: The name under which the file is stored.
        context: The image's metadata.
        window: When the picture is public. None if the upload doesn't say.
        allowed_formats: The extensions of the formats that are stored as they are, in lower case.
        format: The extension of the format to convert the file to, in lower case.
        transformation: Applied to the file before it is stored.
        eager: The transformations of the variants to make in advance. Each may end in a format, as `w_200/webp` does.
        eager_async: The response doesn't wait for those variants.
    """

    public_id: str
    has_chosen_id: bool = False
    overwrite: bool = False
    filename: str | None = None
    tags: tuple[str, ...] = ()
    context: dict[str, str] = field(default_factory=dict)
    window: Window | None = None
    allowed_formats: tuple[str, ...] = ()
    format: str = ""
    transformation: str = ""
    eager: tuple[str, ...] = ()
    eager_async: bool = False


class _Name(NamedTuple):
    """A public id without its folder."""

    text: str
    is_random: bool


def authorize_upload(cloud: Cloud, fields: Fields) -> UploadPreset | None:
    """Checks that an upload has a valid signature, or else names a preset that allows unsigned uploads.

    Returns that preset, or None if the upload is signed. Raises BadRequest and Unauthorized.
    """
    if fields.text("signature"):
        check_signature(cloud, fields, SIGNED_NAMES)
        return None

    preset = _named_preset(cloud, fields)
    if preset is None:
        raise BadRequest("Upload preset must be specified when using unsigned upload")
    if not preset.unsigned:
        raise BadRequest("Upload preset must be whitelisted for unsigned uploads")
    return preset


def check_supported(fields: Fields, *, is_signed: bool) -> None:
    """Refuses an upload that expects its picture to stay private, and an unsigned upload that changes its picture.

    Raises InvalidParameter.
    """
    fields.refuse_private_types()
    fields.refuse_native_window()
    if fields.text("access_mode") not in ("", "public"):
        raise InvalidParameter("access_mode", "only public is supported. This server has no authenticated pictures")
    fields.refuse_if_set(_REFUSED_FIELDS, "The picture would be shown at once and as it is, so it wasn't stored")
    if not is_signed:
        fields.refuse_if_set(("transformation", "eager", "format"), "Only a signed upload may change its picture")
        fields.refuse_if_set((ACCESS_CONTROL,), "Only a signed upload may say when its picture is public")


def read_upload(
    cloud: Cloud, fields: Fields, unsigned_preset: UploadPreset | None, sent_filename: str | None
) -> CloudUploadOptions:
    """Reads an upload's options from its fields. Raises InvalidParameter and BadRequest.

    Args:
        unsigned_preset: The preset of an unsigned upload, or None if the upload is signed.
        sent_filename: The name that was sent with the file.
    """
    filename = fields.text("filename_override") or sent_filename
    name = _random_name() if unsigned_preset else _read_name(fields, filename)
    eager = _read_eager(fields)
    folder = unsigned_preset.folder if unsigned_preset else _read_folder(cloud, fields)
    has_chosen_id = not name.is_random

    return CloudUploadOptions(
        public_id=build_public_id("public_id", folder, name.text),
        has_chosen_id=has_chosen_id,
        overwrite=has_chosen_id and fields.boolean("overwrite", default=True),
        filename=filename,
        tags=checked_tags(fields.split_list("tags")),
        context=parse_context(fields.text("context")),
        window=read_window(fields),
        allowed_formats=tuple(_normalize_extension(text) for text in fields.split_list("allowed_formats")),
        format=_normalize_extension(fields.text("format")),
        transformation=fields.text("transformation").strip("/"),
        eager=eager,
        eager_async=fields.boolean("eager_async"),
    )


def _named_preset(cloud: Cloud, fields: Fields) -> UploadPreset | None:
    name = fields.text("upload_preset")
    if name and name not in cloud.presets:
        raise BadRequest("Upload preset not found. The operator names presets in the source's upload_presets.")
    return cloud.presets.get(name)


def _read_folder(cloud: Cloud, fields: Fields) -> str:
    """Returns the folder of a signed upload. Of the candidates below, the first that isn't empty wins."""
    preset = _named_preset(cloud, fields)
    folders = [fields.text("public_id_prefix"), fields.text("folder")]
    if fields.boolean("use_asset_folder_as_public_id_prefix"):
        folders.append(fields.text("asset_folder"))
    if preset:
        folders.append(preset.folder)
    return next((folder for folder in folders if folder), "")


def _read_name(fields: Fields, filename: str | None) -> _Name:
    """Returns the name of a signed upload: its `public_id`, its file's name, or a random name."""
    public_id = fields.text("public_id")
    if public_id.strip().strip("/"):
        return _Name(public_id, is_random=False)

    safe_filename = safe_name(filename, "") if filename else ""
    # Names that differ only in their invalid bytes would get the same public id, and overwrite each other.
    if "\N{REPLACEMENT CHARACTER}" in safe_filename and fields.boolean("use_filename"):
        raise InvalidParameter("use_filename", "needs a file name in UTF-8. Send the name in UTF-8, or give public_id")

    stem = _clean_stem(safe_filename)
    if not stem or not fields.boolean("use_filename"):
        return _random_name()
    if fields.boolean("unique_filename", default=True):
        return _Name(f"{stem}_{_random_text(_RANDOM_SUFFIX_LENGTH)}", is_random=True)
    return _Name(stem, is_random=False)


def _clean_stem(filename: str) -> str:
    """Drops a file name's extension and replaces unusual characters: `My cat (2).jpg` becomes `My_cat_2`."""
    # pathlib's `stem` isn't used, because its result for leading dots depends on the version of Python.
    stem = filename.rpartition(".")[0] or filename
    return re.sub(r"[^\w.-]+", "_", stem).strip("_.")[:_MAX_STEM_LENGTH]


def _read_eager(fields: Fields) -> tuple[str, ...]:
    """Splits the field `eager`, such as `w_200|w_400/webp`, into its transformations."""
    transformations = tuple(text for text in fields.text("eager").split("|") if text)
    if len(transformations) > MAX_EAGER:
        raise InvalidParameter(
            "eager", f"may have {MAX_EAGER} transformations. Any other is made when its URL is first shown"
        )
    return transformations


def _normalize_extension(text: str) -> str:
    return text.strip().lower().lstrip(".")


def _random_name() -> _Name:
    return _Name(_random_text(_RANDOM_ID_LENGTH), is_random=True)


def _random_text(length: int) -> str:
    return "".join(secrets.choice(string.ascii_lowercase + string.digits) for _ in range(length))
