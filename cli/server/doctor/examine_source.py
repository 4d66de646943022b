"""Examines a source: its origin, and the extras that its formats need, such as `video`."""

from dataclasses import replace
from typing import TYPE_CHECKING

from cli.server.doctor.examine_machine import has_only_gateway, has_only_worker, installed_extras
from cli.server.doctor.examine_origin import examine_origin
from cli.server.doctor.finding import TIME_LIMIT_SECONDS, Finding, Grade
from common.config.settings import Settings
from common.domain.sources.source import Source
from common.ports.origin import Origin

if TYPE_CHECKING:
    from common.adapters.sql.sources.paths import PathStore


async def examine_source(settings: Settings, source: Source, origin: Origin, paths: PathStore) -> Finding:
    """Checks that a source's origin and extras are available where they are needed.

    Only gateways read a source's folder, and only workers use its extras.
    """
    # This ends before the common time limit, so that it can give its own advice.
    finding = await examine_origin(source, origin, paths, TIME_LIMIT_SECONDS - 1)
    if finding.level is Grade.FAILED:
        folder = settings.sources[source.name].folder
        is_harmless = folder and await has_only_worker(settings)
        if not is_harmless:
            return finding
        finding = Finding(
            detail=f"{folder} isn't checked, because a worker doesn't need it; run `doctor` in a gateway too"
        )

    missing = [
        extra for extra, is_installed in installed_extras().items() if extra in source.opt_ins and not is_installed
    ]
    if not missing:
        return finding
    if await has_only_gateway(settings):
        return replace(finding, detail=f"{finding.detail}; to check its extras, run `doctor` in a worker too")
    faults = [f"it has `{extra}: true`, but the extra `{extra}` isn't installed here" for extra in missing]
    advice = f"{finding.advice} Install each missing extra where pictures are rendered: see docs/guides/video.md."
    return Finding(level=Grade.WARNING, detail="; ".join([finding.detail, *faults]), advice=advice.lstrip())
