"""Find the file that a link or a URL by path shows, or has shown. No signature is checked, and no expiry."""

from contextlib import suppress
from datetime import UTC, datetime
from urllib.parse import unquote, urlsplit
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.delivery import link
from common.domain.ids import uuid7
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.key_state import Trashed
from common.domain.sources.source import SourcePath
from common.errors import ImageNotFound, KeyTaken, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.work_limits import Client
from gateway.dialects.file_at_url import file_at
from gateway.dialects.url_parser import UrlParser
from gateway.images.get_image import image_id_of
from gateway.sources.send_file import SourceFiles
from gateway.sources.show_picture import SourcePictures
from gateway.takedowns.take_down import file_of, file_of_image

NOTHING_THERE = (
    "None of your pictures or files is at this URL, so nothing was taken down. Check the URL, and that you are logged "
    "in as its owner or as an admin."
)
# Enough to find the image that was trashed last, among a key's versions.
_MAX_VERSIONS = 100


class FileFinder:
    def __init__(self, ports: Ports, pictures: SourcePictures, files: SourceFiles) -> None:
        self._ports = ports
        self._pictures = pictures
        self._files = files

    async def find(self, client: Client, caller: Principal, parser: UrlParser, base_url: str, url: str) -> HiddenFile:
        """Returns the record that takes the URL's file down. A file that no visitor has asked for yet is fetched.

        Raises ImageNotFound, also for somebody else's file, InvalidParameter, OriginFailed and Unavailable.
        Raises KeyTaken if a repeat would end the substitute that the owner has put at the path.
        """
        try:
            if image_id := _id_in_link(url, base_url):
                return await file_of_image(self._ports, caller, image_id)
            path = file_at(parser, url, base_url)
            if not caller.may_see(path.source.owner):
                raise ImageNotFound
            return await self._file_at(client, path)
        except ImageNotFound:
            raise ImageNotFound(NOTHING_THERE) from None

    async def _file_at(self, client: Client, path: SourcePath) -> HiddenFile:
        owner = path.source.owner
        for key in dict.fromkeys([path.plain.key, path.key]):
            # An image that is stored is taken down even while its origin is unavailable.
            holder = await self._ports.keys.by_key(owner, key)
            earlier = await self._ports.hidden_files.blocking(owner, key)
            if earlier and holder and not holder.is_copy:
                raise KeyTaken(
                    holder.id,
                    f"This path was taken down already, and shows the image {holder.id} since then. "
                    "If that has to go too, take it down by its id.",
                )
            if earlier:
                return earlier
            if holder and (key == path.key or not holder.is_copy):
                return file_of(holder)

        with suppress(ImageNotFound, UnsupportedMedia, TooLarge):
            return file_of(await self._pictures.image_at(client, path))
        for version in await self._ports.keys.versions(owner, path.plain.key, _MAX_VERSIONS, trashed=True):
            if isinstance(version.key_state, Trashed):
                return file_of(version)
        return await self._unchanged_file(path)

    async def _unchanged_file(self, path: SourcePath) -> HiddenFile:
        sha256, size_bytes = await self._files.measure(path)
        return HiddenFile(
            image_id=uuid7(),
            owner=path.source.owner,
            sha256=sha256,
            size_bytes=size_bytes,
            key=path.plain.key,
            created_at=datetime.now(UTC),
        )


def _id_in_link(url: str, base_url: str) -> UUID | None:
    """Returns the image's id if the URL is a link, on any host. Raises ImageNotFound if that is no id."""
    try:
        path = unquote(urlsplit(url).path).removeprefix(urlsplit(base_url).path.rstrip("/"))
    except ValueError:
        return None  # `file_at` says what is wrong
    if not path.startswith(link.PREFIX):
        return None
    _signature, _, rest = path.removeprefix(link.PREFIX).partition("/")
    return image_id_of(rest.partition("/")[0])
