"""Cuts a listed picture's tags and metadata down to the service's limits, so that its upload isn't refused."""

from collections.abc import Sequence
from dataclasses import replace

from cli.moving.importing.entry import Entry
from common.domain.images.label_checks import LONGEST_TAG, MAX_METADATA_BYTES, checked_tags, compact
from common.errors import InvalidParameter

_MAX_NAMED_IN_WARNING = 3


def fit_labels(entry: Entry, max_tags: int, field_noun: str = "column") -> Entry:
    """Drops the tags and metadata for which the service would refuse the picture, and names them in a warning.

    `field_noun`: what the warning calls a field of the metadata, such as "column".
    """
    tags, dropped_tags = _fitting_tags(entry.tags, max_tags)
    dropped_fields = _oversized_fields(entry.metadata)
    metadata = dict(entry.metadata)
    for name in dropped_fields:
        del metadata[name]

    dropped = [f"the tag {tag[:40]!r}" for tag in dropped_tags]
    dropped += [f"the {field_noun} {name[:40]!r}" for name in dropped_fields]
    return replace(entry, tags=tags, metadata=metadata, warning=_warning_about(dropped))


def _fitting_tags(tags: Sequence[str], max_tags: int) -> tuple[tuple[str, ...], list[str]]:
    """Returns the first `max_tags` different valid tags, and the tags that are dropped."""
    kept: dict[tuple[str, ...], str] = {}
    dropped = []
    for tag in tags:
        normalized = _normalized_tag(tag)
        if normalized is not None and (normalized in kept or len(kept) < max_tags):
            kept.setdefault(normalized, tag)
        else:
            dropped.append(tag)
    return tuple(kept.values()), dropped


def _normalized_tag(tag: str) -> tuple[str, ...] | None:
    """Returns what the service would store for this tag, or None if it would refuse the tag."""
    if len(tag) > LONGEST_TAG:
        return None
    try:
        return checked_tags([tag])
    except InvalidParameter:
        return None


def _oversized_fields(metadata: dict[str, str]) -> list[str]:
    """Returns the names of the fields to drop so that the metadata fits its limit. The smallest fields are kept."""
    # In JSON, each field is followed by a comma or the closing brace. The opening brace counts only once.
    sizes = {name: len(compact({name: text}).encode()) - len("{") for name, text in metadata.items()}
    free_bytes = MAX_METADATA_BYTES - len("{")
    oversized = []
    for name in sorted(sizes, key=lambda name: sizes[name]):
        free_bytes -= sizes[name]
        if free_bytes < 0:
            oversized.append(name)
    return oversized


def _warning_about(dropped: Sequence[str]) -> str:
    if not dropped:
        return ""
    listing = ", ".join(dropped[:_MAX_NAMED_IN_WARNING])
    if len(dropped) > _MAX_NAMED_IN_WARNING:
        listing += f" and {len(dropped) - _MAX_NAMED_IN_WARNING} more"
    return f"left out {listing}, to keep the limits of tags and metadata"
