"""Turns the sources as the operator wrote them (`SourceFields`) into the `Source` objects that the service uses.

They still lack the facts that depend on their protections, which only the gateway can read.
"""

from collections.abc import Callable, Mapping

from common.config.cloudinary import credentials
from common.config.source_fields import SourceFields, TrialSource
from common.domain.sources.beginnings import Beginnings
from common.domain.sources.cloudinary import Cloud
from common.domain.sources.source import Source


def build_sources(sources: Mapping[str, SourceFields], account_of: Callable[[str], str]) -> list[Source]:
    """Returns a `Source` for each name. `account_of` returns the account that a source's field `owner` names."""
    owners = {name: account_of(fields.owner) if fields.owner else f"source:{name}" for name, fields in sources.items()}
    all_prefixes = Beginnings((owners[name], _key_prefix(name, fields)) for name, fields in sources.items())
    return [_build_source(name, fields, owners[name], all_prefixes) for name, fields in sources.items()]


def _key_prefix(name: str, fields: SourceFields) -> str:
    return f"{name}/" if fields.key_prefix is None else fields.key_prefix


def _build_source(name: str, fields: SourceFields, owner: str, all_prefixes: Beginnings) -> Source:
    key_prefix = _key_prefix(name, fields)
    return Source(
        name=name,
        owner=owner,
        key_prefix=key_prefix,
        origin=fields.address,
        public=fields.public,
        pdf=fields.pdf,
        video=fields.video,
        raw=fields.raw,
        files=frozenset(fields.files),
        dot_folders=frozenset(fields.dot_folders),
        host=fields.host,
        max_age_seconds=fields.max_age,
        fallback=fields.fallback,
        widths=fields.widths,
        new_per_minute=fields.new_per_minute,
        aliases=fields.aliases,
        missing=frozenset(fields.missing),
        max_bytes=fields.max_bytes,
        unsigned=frozenset(fields.unsigned),
        defaults=fields.defaults,
        imgix_token=fields.imgix_token.get_secret_value() if fields.imgix_token else None,
        cloud=_build_cloud(fields, owner, key_prefix, all_prefixes),
        is_trial=isinstance(fields, TrialSource),
    )


def _build_cloud(fields: SourceFields, owner: str, key_prefix: str, all_prefixes: Beginnings) -> Cloud | None:
    """Returns the Cloudinary account that a source imitates, or None if the source has no `cloudinary_url`."""
    if fields.cloudinary_url is None:
        return None

    api_key, api_secret, cloud_name = credentials(fields.cloudinary_url.get_secret_value())
    # If this source has `shop/` and another source of the owner has `shop/drafts/`, the API must leave `drafts/` alone.
    subfolders = all_prefixes.rests(owner, key_prefix)
    return Cloud(
        name=cloud_name,
        api_key=api_key,
        api_secret=api_secret,
        presets={preset_name: preset.named(preset_name) for preset_name, preset in fields.upload_presets.items()},
        foreign_paths=tuple(subfolder for subfolder in subfolders if subfolder),
    )
