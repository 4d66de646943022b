"""The tags by which a CDN drops pictures: the id of an image, and a digest that stands for an owner's image key.

A tag has only lower-case letters, digits and hyphens, and at most 36 of them. CDNs ignore case, and split at commas or
spaces.
"""

import hashlib
import hmac
from collections.abc import Sequence
from uuid import UUID

from common.domain.images.label_checks import LONGEST_KEY
from common.domain.sources.source import DIGEST_MARK

# The key of a copy by query or by written form keeps this much of its path's key. A separator and 32 digits follow.
_SHARED_CHARACTERS = LONGEST_KEY - len(DIGEST_MARK) - 32


def key_stem(key: str) -> str:
    """Returns what a path's key has in common with the keys of its copies by query or by written form."""
    return key.partition(DIGEST_MARK)[0][:_SHARED_CHARACTERS]


def key_tag(link_key: bytes, owner: str, key: str) -> str:
    """Returns the tag of all responses for a path.

    It is keyed, so that visitors can't test guesses about owners and keys.
    """
    return _keyed(link_key, key_digest(owner, key))


def key_digest(owner: str, key: str) -> str:
    """Returns what an event stores of an image key: enough to make its tags, and not its name."""
    return hashlib.sha256(f"{owner}\0{key_stem(key)}".encode(errors="surrogatepass")).hexdigest()


def _keyed(link_key: bytes, digest: str) -> str:
    # A link's signature covers a text that begins with a slash, so a tag can never be a valid signature.
    return "k-" + hmac.digest(link_key, f"cache tag\0{digest}".encode(), "sha256")[:16].hex()


def tags_to_purge(
    link_keys: Sequence[bytes], owner: str, image_ids: Sequence[UUID], keys: Sequence[str | None]
) -> list[str]:
    """Returns the tags that cached pictures of these images and image keys may have.

    A response is tagged with the first of `link_keys`. A CDN may still have one from before a rotation, so each key
    gives a tag.
    """
    return tags_of_digests(link_keys, image_ids, [key_digest(owner, key) for key in keys if key])


def tags_of_digests(link_keys: Sequence[bytes], image_ids: Sequence[UUID], digests: Sequence[str]) -> list[str]:
    """Returns the same tags for image keys of which only the `key_digest` is known."""
    keyed = (_keyed(link_key, digest) for digest in digests for link_key in link_keys)
    return list(dict.fromkeys([*map(str, image_ids), *keyed]))
