"""Checks the sources' protections, and adds the facts that follow from them.

The sources are compared with each other, so that no public source reveals what another source keeps private,
watermarked or blurred.
"""

import os
from dataclasses import fields, replace

from common.config.sources import SourceSettings
from common.domain.sources.protection_gaps import public_twins
from common.domain.sources.source import DefaultPreset, Source
from common.domain.sources.source_addresses import private_paths, protected_twins
from common.domain.steps import Hidden
from common.errors import WrongConfiguration
from gateway.dialects.protections import protections_of
from gateway.url_settings.defaults import check_defaults
from gateway.url_settings.imgproxy_config import check_presets, protective_preset


def check_url_settings(settings: SourceSettings) -> None:
    """Raises WrongConfiguration if a gateway couldn't serve with the sources' `defaults` or imgproxy's presets."""
    for name, source in settings.sources.items():
        check_defaults(name, source.defaults)
    check_presets(settings)
    _check_protections([_resolve_symlinks(source) for source in _with_own_protections(settings)])


def served_sources(settings: SourceSettings) -> dict[str, Source]:
    """Returns the sources by name, with their protections and their private paths.

    Raises WrongConfiguration.
    """
    check_url_settings(settings)
    return unserved_sources(settings)


def unserved_sources(settings: SourceSettings) -> dict[str, Source]:
    """Returns the same sources for a command that shows no picture, and so needn't care whether they conflict."""
    return _complete_sources(_with_own_protections(settings), protective_preset(settings))


def _with_own_protections(settings: SourceSettings) -> list[Source]:
    """Returns the sources, each of which says whether its own `defaults` protect it."""
    return [
        replace(source, is_protected=bool(protections_of(source.defaults))) for source in settings.declared_sources()
    ]


def _complete_sources(sources: list[Source], preset: DefaultPreset | None) -> dict[str, Source]:
    """Returns the sources by name, with the facts that depend on the other sources, and with a preset for all."""
    resolved_sources = [_resolve_symlinks(source) for source in sources]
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


def _resolve_symlinks(source: Source) -> Source:
    """Returns the source with its folder's real path, so that two paths to one folder compare equal."""
    if not source.is_folder:
        return source
    real_path = os.path.realpath(source.origin or "")
    return replace(source, origin=real_path.rstrip("/") + "/")


def _check_protections(sources: list[Source]) -> None:
    """Checks that no public source shows another source's pictures without that source's protections.

    Protections are the watermarks, texts and hiding steps in a source's `defaults`. If two sources show the same
    files, a visitor could otherwise get a picture without its watermark by changing the source's name in the URL.
    """
    for protected, public in public_twins(sources):
        if not _has_protections_of(public, protected):
            raise WrongConfiguration(
                "SOURCES",
                f"{public.name}: it would show the pictures of {protected.name} without the protections in that "
                f"source's `defaults`; make {public.name} private, or give it the same `defaults`",
            )


def _has_protections_of(public: Source, protected: Source) -> bool:
    """Returns whether `public` applies every protection that `protected` has."""
    actual = protections_of(public.defaults)
    required = protections_of(protected.defaults)
    if any(cover.step.hides is not Hidden.FACES for cover in required.covers):
        # All defaults must be equal here, because a different crop or size would move the hidden area, or change the
        # strength of a blur.
        return public.defaults == protected.defaults

    for field in fields(required):
        protection = getattr(required, field.name)
        if not protection or callable(protection):  # `plain` is a function, and no protection
            continue
        if getattr(actual, field.name) != protection:
            return False
    return True
