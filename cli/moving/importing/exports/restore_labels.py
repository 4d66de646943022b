"""Gives an imported image the labels that it had in an export: its file name, tags, metadata and focus."""

from collections.abc import Sequence

from cli.moving.importing.entry import Entry
from common.domain.images.label_checks import checked_metadata, checked_tags
from image_processor_client import AsyncClient, Image


async def restore_labels(
    client: AsyncClient, entry: Entry, image: Image, option_tags: Sequence[str], *, is_new: bool, overwrite: bool
) -> str:
    """Updates an image's labels to the export's, and returns a message for the user or an empty text.

    Args:
        option_tags: The tags of --tag. The image keeps those that it has, although the export doesn't list them.
        is_new: This run has uploaded the image.
        overwrite: Also change the labels of an image that was there already, as --replace asks.
    """
    added_tags = [tag for tag in option_tags if tag in image["tags"]]
    tags = list(dict.fromkeys([*added_tags, *entry.tags]))
    differing = _differing_labels(image, entry, tags)
    if not differing:
        return ""

    # An upload can't carry a focus, and escapes some characters of the file name, so a new image gets both here. An
    # image that lacks only its focus is treated as new, because an earlier run may have stopped just before this step.
    lacks_only_focus = differing == ["focus"] and not image["focus"]
    if is_new or lacks_only_focus:
        await client.update(image["id"], filename=entry.filename, focus=entry.focus)
        return ""

    names = ", ".join(differing)
    if entry.is_keyless or not overwrite:
        advice = "It has no key, so it keeps its own." if entry.is_keyless else "Add --replace to restore them."
        return f"The labels of the image {image['id']} differ from the export's: {names}. {advice}"

    tags = list(checked_tags(tags))
    metadata = checked_metadata(entry.metadata) if "metadata" in differing else None
    await _remove_stale_metadata(client, image, entry)
    await client.update(image["id"], filename=entry.filename, tags=tags, metadata=metadata, focus=entry.focus)
    return f"restored its {names}"


async def _remove_stale_metadata(client: AsyncClient, image: Image, entry: Entry) -> None:
    """Removes the fields that differ from the export's, because an update would merge them with the new fields."""
    wanted = entry.metadata
    stale = [name for name, value in image["metadata"].items() if name not in wanted or wanted[name] != value]
    if stale:
        await client.update(image["id"], metadata=dict.fromkeys(stale, None))


def _differing_labels(image: Image, entry: Entry, tags: Sequence[str]) -> list[str]:
    """Returns the names of the labels in which an image differs from its entry, whose expected tags are `tags`."""
    is_same = {
        "file name": image["filename"] == entry.filename,
        "tags": set(image["tags"]) == set(tags),
        "metadata": image["metadata"] == entry.metadata,
        "focus": tuple(image["focus"] or ()) == (entry.focus or ()),
    }
    return [name for name, same in is_same.items() if not same]
