"""Turns the sources as the operator wrote them (`SourceFields`) into the `Source` objects that the service uses.

`build_sources` converts each source. `complete_sources` then compares the sources with each other, so that no public
source reveals what another source keeps private, watermarked or blurred.
"""

import os
from collections.abc import Callable, Mapping
from dataclasses import replace

from common.config.cloudinary import credentials
from common.config.source_fields import SourceFields, TrialSource
from common.domain.sources.beginnings import Beginnings
from common.domain.sources.cloudinary import Cloud
from common.domain.sources.source import DefaultPreset, Source
from common.domain.sources.source_addresses import private_paths, protected_twins


def build_sources(sources: Mapping[str, SourceFields], account_of: Callable[[str], str]) -> list[Source]:
    """Returns a `Source` for each name. `account_of` returns the account that a source's field `owner` names."""
    owners = {name: account_of(fields.owner) if fields.owner else f"source:{name}" for name, fields in sources.items()}
    all_prefixes = Beginnings((owners[name], _key_prefix(name, fields)) for name, fields in sources.items())
    return [_build_source(name, fields, owners[name], all_prefixes) for name, fields in sources.items()]


def complete_sources(sources: list[Source], preset: DefaultPreset | None) -> dict[str, Source]:
    """Returns the sources by name, with the facts that depend on the other sources, and with a preset for all."""
    resolved_sources = [resolve_symlinks(source) for source in sources]
    # A private folder may lie within a public folder by its written path or by its real path. Both count.
    private_as_written = private_paths(sources)
    private_as_resolved = private_paths(resolved_sources)
    twins = protected_twins(resolved_sources)
    return {
        source.name: replace(
            source,
            private_paths=tuple(private_as_written[source.name] | private_as_resolved[source.name]),
            protected_twin=twins[source.name],
            # The preset protects all sources alike, so it is added only after they have been compared.
            default_preset=preset,
            is_protected=source.is_protected or preset is not None,
        )
        for source in sources
    }


def resolve_symlinks(source: Source) -> Source:
    """Returns the source with its folder's real path, so that two paths to one folder compare equal."""
    if not source.is_folder:
        return source
    real_path = os.path.realpath(source.origin or "")
    return replace(source, origin=real_path.rstrip("/") + "/")


def _key_prefix(name: str, fields: SourceFields) -> str:
    return f"{name}/" if fields.key_prefix is None else fields.key_prefix


def _build_source(name: str, fields: SourceFields, owner: str, all_prefixes: Beginnings) -> Source:
    from gateway.dialects.protections import protections_of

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
        is_protected=bool(protections_of(fields.defaults)),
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
