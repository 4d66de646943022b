"""Puts into words why a URL can't be served, and what the operator can do about it.

The report counts equal texts together, so a text leaves out details such as sizes.
"""

from cli.moving.check_urls.trials import address_root
from common.domain.images.label_checks import folded
from common.domain.sources.ignored_files import can_be_shown, is_ignored_path
from common.domain.sources.source import SourcePath
from common.domain.steps.unsigned import FURTHER_STEPS
from common.errors import (
    ImageProcessorError,
    InvalidPath,
    InvalidProcessing,
    LinkExpired,
    SignatureNeeded,
    UnsupportedOptions,
)
from gateway.dialects.unsigned_steps import step_of

IGNORED_FILE = "a dot file, or a file in a recycle bin, snapshot or photo library"
PRIVATE_SOURCE = "no signature, and the source isn't public: set its `public`"
PRESETS_ONLY = "no signature and no preset: turn PRESETS_ONLY and IMGPROXY_ONLY_PRESETS off"

# Scanners ask for these, so they are in many logs. The report doesn't advise showing them.
_SECRET_FOLDERS = frozenset((".git", ".svn", ".hg", ".env", ".ssh", ".aws"))
_KEY_SETTINGS = {
    "imgproxy": "IMGPROXY_KEY",
    "thumbor": "THUMBOR_SECURITY_KEY",
    "imgix": "a source's imgix_token",
    "cloudinary": "the secret in a source's cloudinary_url",
}


def of_error(error: ImageProcessorError) -> tuple[str, ...]:
    """Describes a refusal that no setting helps against."""
    match error:
        case UnsupportedOptions():
            return error.names
        case SignatureNeeded():
            return tuple(unsigned_option(name) for name in error.names)
        case InvalidProcessing():
            return (f"{error.step or 'the result'}: beyond this service's limits",)
        case LinkExpired():
            return ("has expired; newer URLs may work",)
        case InvalidPath():
            return ("a path that is too long, names a folder, leaves its source or lies within a private one",)
    return (error.detail,)


def wrong_signature(dialect: str) -> str:
    return f"a signature that wasn't made with {_KEY_SETTINGS[dialect]}"


def missing_key(dialect: str) -> str:
    return f"{_KEY_SETTINGS[dialect]} isn't set"


def unknown_cloud(name: str) -> str:
    return f"no source has the cloud {name}: set a source's `cloudinary_url`"


def uncovered_address(address: str) -> str:
    beginning = address_root(address)
    if "://" in beginning:
        return f"no source has addresses at {beginning}: make it a source's `origin`, or add it to `aliases`"
    return (
        "no source has this address without a scheme: "
        'name its server as an `origin`, or set `aliases: [""]` for bare paths'
    )


def ignored_file(file: SourcePath) -> str:
    """Describes a file that its source leaves out, and names the setting if that would show it."""
    folders = dict.fromkeys(folded(name) for name in file.path.split("/")[:-1] if can_be_shown(name))
    unlisted = [name for name in folders if name not in file.source.dot_folders]
    if not unlisted or _SECRET_FOLDERS.intersection(unlisted) or is_ignored_path(file.path, folders):
        return IGNORED_FILE
    return f"a dot folder: if visitors may see it, add {', '.join(unlisted)} to the source's `dot_folders`"


def unlisted_file_type(extension: str) -> str:
    return f"{extension} files: add {extension} to the source's `files`"


def unsigned_option(option: str) -> str:
    problem = f"{option} without a signature"
    if option in ("watermark", "mark"):
        return f"{problem}: sign the URL, or put the mark in a preset or in the source's `defaults`"
    if step_of(option) in FURTHER_STEPS:
        return f"{problem}: add {step_of(option)} to the source's `unsigned`"
    return problem
