"""Records the sources that `serve` or `standalone` got as options, so that `doctor` can check them too."""

import json
import os
from collections.abc import Sequence
from pathlib import Path

from cli.embedded.source_options import named_sources
from common.config.settings import Settings, load_draft
from common.config.source_fields import OneSource, read_sources
from common.errors import WrongConfiguration
from common.observability.telemetry import log

RECORD = "sources.json"


def record_sources(settings: Settings) -> None:
    """Records the sources, and replaces the record of the last start. The caller holds the folder's lock.

    Only the file's owner can read it, because an origin may have a password."""
    path = settings.data_dir / RECORD
    configured = load_draft(mode=settings.mode, data_dir=settings.data_dir).sources if settings.sources else {}
    record = {
        name: {"origin": source.origin.get_secret_value(), "public": source.public}
        for name, source in settings.sources.items()
        if source.origin and name not in configured
    }
    try:
        path.unlink(missing_ok=True)
        if record:
            with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
                json.dump(record, file)
    except OSError as error:
        # A full disk must not stop the start.
        log.warning(f"`doctor` won't see the sources of --source: cannot write {path}: {error.strerror}")


def with_all_sources(settings: Settings, private: Sequence[str], public: Sequence[str]) -> Settings:
    """Adds the sources of these options, and those of the folder's last start. Raises WrongConfiguration."""
    sources = named_sources(named_sources(settings.sources, private, is_public=False), public, is_public=True)
    if settings.is_one_process:
        sources = _recorded(settings.data_dir / RECORD) | sources
    if sources == settings.sources:
        return settings
    return load_draft(**{name: getattr(settings, name) for name in settings.model_fields_set} | {"sources": sources})


def _recorded(path: Path) -> dict[str, OneSource]:
    try:
        return read_sources(json.loads(path.read_text() or "{}"))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, WrongConfiguration):
        raise WrongConfiguration("--data", f"cannot read {path}; run this as the server's user, or restart the server") from None
