"""Reads the sources that `--source` and `--public-source` name, and records them in the data folder for `doctor`.

A source is a named place from which the service fetches pictures. That place, its origin, is a folder, a bucket or a
web address. An option is `NAME=ORIGIN`, as in `photos=./photos`, or only an origin, which is named after its last part.

URLs of a private source need a signature, and those of a public source may resize without one. The sources of
`standalone` are trial sources: their URLs may use any effect without a signature.
"""

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote

from cli.one_process.settings import standalone_settings
from common.config.settings import Settings, load_draft
from common.config.source_fields import NAME, SourceFields, TrialSource, read_source, read_sources
from common.errors import WrongConfiguration
from common.observability.telemetry import log
from gateway.url_settings import check_url_settings

OPTION = "--source"
MAX_NAME_LENGTH = 64
# `doctor` doesn't get the server's options, so the server leaves their sources in this file of its data folder.
RECORD = "sources.json"


def with_trial_sources(settings: Settings, options: Sequence[str]) -> Settings:
    """Returns the standalone settings with a trial source for each `NAME=ORIGIN` or `ORIGIN`.

    Raises WrongConfiguration.
    """
    if not options:
        return settings
    sources = add_source_options(settings.sources, private=[], public=options)
    for name in sources.keys() - settings.sources.keys():
        sources[name] = TrialSource(origin=sources[name].origin, public=True, unsigned=("all",))
    try:
        extended = standalone_settings(settings.gateway_port, settings.data_dir, sources=sources)
        check_url_settings(extended)
    except WrongConfiguration as error:
        raise WrongConfiguration(OPTION, error.detail.removeprefix("SOURCES: ")) from None
    return extended


def with_sample_source(settings: Settings, folder: Path) -> Settings:
    """Adds the quickstart's source `photos`.

    The user didn't ask for this source, so it is left out if it conflicts with the settings.
    """
    with suppress(WrongConfiguration):
        return with_trial_sources(settings, [f"photos={folder}"])
    return settings


def add_source_options(
    known: Mapping[str, SourceFields], private: Sequence[str], public: Sequence[str]
) -> dict[str, SourceFields]:
    """Returns the `known` sources, plus a source for each option in `private` and in `public`.

    Raises WrongConfiguration.
    """
    sources = dict(known)
    for options, is_public in ((private, False), (public, True)):
        for option in options:
            name, origin = _split_option(option)
            source = _read_origin(origin, is_public=is_public)
            name = name or _default_name(source)
            if name in sources:
                raise WrongConfiguration(
                    OPTION, f"there already is a source {name}; give this one another name, as in NAME=FOLDER"
                )
            sources[name] = source
    return sources


def _split_option(option: str) -> tuple[str, str]:
    """Splits an option into the source's name and its origin. The name is "" if the option has none.

    `photos=./a` gives `("photos", "./a")`, and `https://host/?v=1` gives `("", "https://host/?v=1")`.
    """
    name, equals_sign, origin = option.partition("=")
    # An equals sign may also be part of a URL, or of a folder's name.
    if not equals_sign or "/" in name or _is_folder(option):
        return "", option
    if name and not NAME.fullmatch(name):
        raise WrongConfiguration(OPTION, "a name may have 1 to 64 letters, digits, _ and -, as in photos=./photos")
    return name, origin


def _read_origin(origin: str, *, is_public: bool) -> SourceFields:
    try:
        source = read_source({"origin": origin, "public": is_public})
    except ValueError as error:
        raise WrongConfiguration(OPTION, str(error)) from None
    if not source.address:
        raise WrongConfiguration(OPTION, "name a folder or an address, as in photos=./photos")
    if source.folder and not _is_folder(source.folder):
        raise WrongConfiguration(
            OPTION, f"there is no folder {source.folder}; name one that has pictures, as in photos=./photos"
        )
    return source


def _default_name(source: SourceFields) -> str:
    """Makes a source's name from the last part of its address: `/home/My Photos/` gives `My-Photos`."""
    address = source.address or ""
    _, _, last_part = address.rstrip("/").rpartition("/")
    name = re.sub(r"[^A-Za-z0-9_-]+", "-", unquote(last_part)).strip("-")
    return name[:MAX_NAME_LENGTH] or "pictures"


def _is_folder(path: str | Path) -> bool:
    return os.path.isdir(path)  # noqa: PTH112 - Path.is_dir raises an error for a long name


def record_sources(settings: Settings) -> None:
    """Records the sources that come from options, in place of those of the last start.

    The caller holds the folder's lock. Only this user can read the file, because an origin may contain a password.
    """
    path = settings.data_dir / RECORD
    record = _sources_from_options(settings)
    try:
        path.unlink(missing_ok=True)
        if record:
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            with os.fdopen(descriptor, "w", encoding="utf-8") as file:
                json.dump(record, file)
    except OSError as error:
        # A full disk must not stop the start.
        log.warning(f"`doctor` won't see the sources of --source: cannot write {path}: {error.strerror}")


def _sources_from_options(settings: Settings) -> dict[str, dict[str, object]]:
    """Returns the origin and visibility of each source that the environment and config.yaml don't define."""
    if not settings.sources:
        return {}
    settings_without_options = load_draft(mode=settings.mode, data_dir=settings.data_dir)
    return {
        name: {"origin": source.origin.get_secret_value(), "public": source.public}
        for name, source in settings.sources.items()
        if source.origin and name not in settings_without_options.sources
    }


def with_named_and_recorded_sources(settings: Settings, private: Sequence[str], public: Sequence[str]) -> Settings:
    """Adds the sources that `doctor` checks: those that its own options name, and those that the server recorded.

    Raises WrongConfiguration.
    """
    sources = add_source_options(settings.sources, private, public)
    if settings.is_one_process:
        sources = _read_recorded_sources(settings.data_dir / RECORD) | sources
    if sources == settings.sources:
        return settings
    explicit_fields = {name: getattr(settings, name) for name in settings.model_fields_set}
    explicit_fields["sources"] = sources
    return load_draft(**explicit_fields)


def _read_recorded_sources(path: Path) -> dict[str, SourceFields]:
    try:
        return read_sources(json.loads(path.read_text(encoding="utf-8") or "{}"))
    except FileNotFoundError:
        return {}
    except OSError, ValueError, WrongConfiguration:
        raise WrongConfiguration(
            "--data", f"cannot read {path}; run this as the server's user, or restart the server"
        ) from None
