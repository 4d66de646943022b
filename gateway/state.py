"""What all requests of one gateway share.

Routes get it as the dependency `InGateway`.
"""

import asyncio
from datetime import timedelta
from functools import partial
from importlib.util import find_spec
from typing import Annotated
from uuid import UUID

from fastapi import Depends, Request

from common.config.settings import Settings
from common.domain.accounts.principal import Principal
from common.domain.events.event import Event
from common.domain.images.image import Image
from common.formats import Format
from common.observability.telemetry import count_source_from_zero
from common.ports import Ports
from common.runtime.face_models import are_installed
from common.usecases.check_dependencies import Dependencies
from common.usecases.describe_event import describe_event
from common.usecases.guard_database import DatabaseGuard
from gateway.accounts.remember_names import NameRecorder
from gateway.archives.create_archive import Selections
from gateway.cloudinary.manage_pictures import CloudPictures
from gateway.cloudinary.transform_file import Transformer
from gateway.cloudinary.upload_picture import CloudUploads
from gateway.events.read_events import EventFeed
from gateway.follow_workers import WorkerFollower
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.get_image import get_image
from gateway.images.repair_results import ResultRepairs
from gateway.images.variant_files import VariantFiles
from gateway.limits import GatewayLimits
from gateway.links.find_picture import LinkedPictures
from gateway.overview.read_overview import SharedOverview
from gateway.playground.translate_url import UrlTranslator
from gateway.previews.preview_image import Previews
from gateway.sources.send_file import SourceFiles
from gateway.sources.show_picture import SourcePictures
from gateway.sources.trial_access import TrialAccess
from gateway.uploads.accept_upload import UploadPolicy
from gateway.url_settings import build_url_parser

# How many renditions of an image a request may keep in memory while it waits. Each can take 9 KiB.
MAX_HELD_RENDITIONS = 2


class Gateway:
    """What all requests share, as `app.state.gateway`."""

    def __init__(
        self,
        settings: Settings,
        ports: Ports,
        stopping: asyncio.Event | None = None,
        guard: DatabaseGuard | None = None,
    ) -> None:
        """Sets up what a gateway's requests share.

        `stopping`: set when the server stops, so that waits end.

        `guard`: judges the database.
        """
        self.url_parser = build_url_parser(settings, ports.sources.all())
        sources = self.url_parser.sources
        settings.warn_of_unusable_watermark()
        self.settings = settings
        self.ports = ports
        self.stopping = stopping or asyncio.Event()
        workers = WorkerFollower(ports, lambda count: self.limits.set_render_processes(count))
        self.limits: GatewayLimits = GatewayLimits(settings, workers.report_demand)
        self.renditions = rendition_policy(settings)
        self.uploads = UploadPolicy(
            renditions=self.renditions, max_file_bytes=settings.max_file_bytes, max_form_bytes=settings.max_upload_bytes
        )
        self.repairs = ResultRepairs(ports, self.limits, self.renditions.stale_after, self.stopping)
        self.links = LinkedPictures(ports, self.limits, self.renditions, self.stopping)
        self.sources = SourcePictures(
            ports, self.limits, self.uploads, settings.import_seconds, self.stopping, sources.values()
        )
        self.files = SourceFiles(ports, self.limits, self.sources.records, self.sources.lookups)
        self.variant_files = VariantFiles(ports, self.limits)
        self.trial_access = TrialAccess(sources.values() if settings.is_standalone else ())
        self.previews = Previews(ports, self.limits, self.renditions, self.stopping)
        self.urls = UrlTranslator(ports, self.limits, self.renditions, self.sources)
        # Both by the cloud's name.
        self.cloud_pictures = {
            source.cloud.name: CloudPictures(
                ports, self.limits, self.sources, source, source.cloud, presets_only=self.url_parser.presets_only
            )
            for source in sources.values()
            if source.cloud
        }
        self.cloud_uploads = {name: self._uploads_to(pictures) for name, pictures in self.cloud_pictures.items()}
        self.names = NameRecorder(ports, is_enabled=settings.remember_names)
        self.selections = Selections(ports, self.limits.erasing)
        self.dependencies = Dependencies(ports, judges_tokens=not settings.api_keys_only, guard=guard)
        self.overview = SharedOverview(ports, self.dependencies, is_one_process=settings.is_one_process)
        keep_for = timedelta(days=settings.event_days)
        self.events = EventFeed(ports, self._describe, keep_for, self.limits.reads, self.stopping)
        for name in sources:
            count_source_from_zero(name)

    def _uploads_to(self, pictures: CloudPictures) -> CloudUploads:
        transformer = Transformer(self.ports, self.limits, self.uploads, self.url_parser, self.sources, pictures)
        return CloudUploads(self.ports, self.limits, self.uploads, pictures, transformer)

    async def image(self, caller: Principal, image_id: UUID) -> Image:
        """Returns the image.

        Raises ImageNotFound, also if the caller may not see it.

        If it has many renditions, it is abridged, because thousands of requests may wait.
        """
        image = await self.whole_image(caller, image_id)
        return image if image.rendition_count <= MAX_HELD_RENDITIONS else image.abridged()

    async def whole_image(self, caller: Principal, image_id: UUID) -> Image:
        """The same, with all renditions."""
        with self.limits.paid_by(caller.payer):
            return await get_image(self.ports, caller, image_id)

    async def _describe(self, event: Event) -> str:
        settings = self.settings
        return await describe_event(
            self.ports,
            event,
            lambda row: settings.link(row.image_id, row.processing),
            settings.retention,
            settings.signing_keys,
            settings.max_renditions,
        )


def rendition_policy(settings: Settings) -> RenditionPolicy:
    return RenditionPolicy(
        limits=settings.limits,
        render_seconds=settings.render_seconds,
        max_renditions=settings.max_renditions,
        max_pages=settings.max_pages,
        max_stored_bytes=settings.max_stored_bytes,
        stale_after=timedelta(seconds=settings.stale_seconds),
        auto_jxl=settings.auto_jxl,
        keeps_credit=settings.keep_copyright,
        private_uploads=settings.private_uploads,
        has_face_models=partial(are_installed, settings.models_dir) if settings.is_one_process else None,
        missing_formats=_formats_missing_here() if settings.is_one_process else frozenset(),
    )


def _formats_missing_here() -> frozenset[Format]:
    return frozenset(kind for kind in Format if (package := kind.traits.optional_package) and not find_spec(package))


async def gateway_of(request: Request) -> Gateway:
    gateway: Gateway = request.app.state.gateway
    return gateway


InGateway = Annotated[Gateway, Depends(gateway_of)]
