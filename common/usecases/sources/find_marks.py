"""Find the images that a source's URL lays over its picture. Each is fetched and kept as any copy is."""

from contextlib import suppress

from common.dialects.url_parser import ParsedRequest
from common.domain.image import Upload
from common.domain.source import SourcePath
from common.errors import FileLost, ImageNotFound, InvalidParameter, OriginRefused, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.client import Client
from common.runtime.cache import Cache
from common.usecases.images.keep_copy import keep_original
from common.usecases.rates.requester import Requester
from common.usecases.sources.find_image import PathImages
from common.usecases.sources.recent_failures import CACHE_BYTES, ENTRY_BYTES

# All pictures of a source may need its mark. So one that the origin has lost is used for this much longer.
GRACE_SECONDS = 600


class MarkImages:
    def __init__(self, images: PathImages, ports: Ports) -> None:
        self._images, self._ports = images, ports
        self._last_found: Cache[SourcePath, Upload] = Cache(CACHE_BYTES, GRACE_SECONDS, lambda _: ENTRY_BYTES)

    async def find(self, client: Client, request: ParsedRequest) -> tuple[Upload, ...]:
        """Raises InvalidParameter if a mark is missing or no picture, and OriginFailed, RateLimited and Unavailable.

        It never raises ImageNotFound, which caches would keep, and which would lead to the source's fallback."""
        return tuple([await self._find_one(client, source_path) for source_path in request.mark_paths])

    async def keep(self, request: ParsedRequest, marks: tuple[Upload, ...]) -> None:
        """Keeps marks that have been drawn. A 404 then only hides their copies: with a new id, every size would be made again."""
        for source_path, mark in zip(request.mark_paths, marks, strict=True):
            if mark.copy and ((last := self._last_found.get(source_path)) is None or last.id != mark.id):
                # The picture is drawn already. A lost copy is fetched again for the next.
                with suppress(FileLost):
                    await keep_original(self._ports, mark)
                    await self._ports.keys.mark_linked(mark.id)
                self._last_found.put(source_path, mark)

    async def _find_one(self, client: Client, source_path: SourcePath) -> Upload:
        last = self._last_found.get(source_path)
        try:
            # A visitor can't choose the mark, so a spent budget must not keep it from all pictures.
            mark = await self._images.find(client, source_path, Requester(source_path.source, True, client.address))
        except (ImageNotFound, OriginRefused):
            if last is None:
                raise InvalidParameter("watermark", "there is no picture at its address") from None
            return last
        except (UnsupportedMedia, TooLarge) as error:
            raise InvalidParameter("watermark", f"its file can't be used. {error.detail}") from None
        if last and last.id == mark.id:
            self._last_found.put(source_path, mark)
        return mark
