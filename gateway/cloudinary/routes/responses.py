"""Builds the JSON responses of Cloudinary's API, with the field names and statuses that its SDKs expect.

A *resource* is Cloudinary's word for a stored picture, and an *eager variant* is a transformed copy that an upload asks
to have made in advance.
"""

from datetime import UTC, datetime
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import urlsplit

from fastapi.responses import JSONResponse

from common.config.settings import Settings
from common.domain.images.image import Upload
from common.domain.sources.cloudinary import PREFIX, version_of
from common.errors import ImageProcessorError, RateLimited, Unavailable, UnsupportedMedia
from common.formats import Format
from gateway.cloudinary.access_control import describe_window
from gateway.cloudinary.manage_pictures import CloudPictures
from gateway.cloudinary.signatures import response_signature
from gateway.cloudinary.transform_file import EagerVariant
from gateway.cloudinary.upload_picture import Uploaded
from gateway.problems import UNAVAILABLE_SECONDS, kind_of

Json = dict[str, Any]
# Maps our statuses to Cloudinary's. Any other becomes 400, because Node's SDK drops the message of an unknown status.
_CLOUDINARY_STATUSES = {401: 401, 404: 404, 429: 420, 503: 500}


def json_response(content: Json, status: int = 200, headers: dict[str, str] | None = None) -> JSONResponse:
    return JSONResponse(content, status, {"Cache-Control": "no-store", **(headers or {})})


def error_response(error: ImageProcessorError) -> JSONResponse:
    """Returns an error in Cloudinary's form: `{"error": {"message": …}}`."""
    message = error.detail
    headers = {}
    if isinstance(error, UnsupportedMedia):
        message = f"Invalid image file. {message} (Video and raw files aren't supported.)"
    elif isinstance(error, RateLimited):
        headers["Retry-After"] = str(error.reset_seconds)
    elif isinstance(error, Unavailable):
        headers["Retry-After"] = UNAVAILABLE_SECONDS

    status = _CLOUDINARY_STATUSES.get(kind_of(error).status, 400)
    return json_response({"error": {"message": message}}, status, headers)


def describe_resource(settings: Settings, pictures: CloudPictures, image: Upload, public_id: str | None = None) -> Json:
    """Returns the JSON object for one picture.

    The public id is normally derived from the image's key. An upload passes `public_id` itself, because a concurrent
    overwrite may already have taken the key away from its image.
    """
    public_id = public_id or pictures.public_id(image)
    version = version_of(image)
    folder, _, name = public_id.rpartition("/")
    return {
        "asset_id": image.id.hex,
        "public_id": public_id,
        "version": version,
        "version_id": image.id.hex,
        "width": image.width,
        "height": image.height,
        "format": Format(image.content_type).traits.extensions[0],
        "resource_type": "image",
        "created_at": datetime.fromtimestamp(version, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
        "tags": list(image.tags),
        **_pages_field(image),
        "bytes": image.size_bytes,
        "type": "upload",
        "etag": image.sha256[:32],  # cut to the length of the MD5 that Cloudinary sends
        "placeholder": False,
        **_url_fields(settings, pictures.url_path(image, public_id)),
        "folder": folder,
        "asset_folder": folder,
        "display_name": name,
        **_context_field(image),
        **describe_window(image.window),
    }


def upload_result(settings: Settings, pictures: CloudPictures, uploaded: Uploaded, request_signature: str) -> Json:
    """Describes an uploaded picture, and what the upload has done."""
    image = uploaded.image
    result = describe_resource(settings, pictures, image, uploaded.public_id)
    result["signature"] = response_signature(pictures.cloud, uploaded.public_id, version_of(image), request_signature)
    result["original_filename"] = PurePosixPath(image.filename).stem

    if uploaded.existing:
        result["existing"] = True
    if uploaded.overwritten:
        result["overwritten"] = True
    if uploaded.eager:
        result["eager"] = [_describe_eager_variant(settings, variant) for variant in uploaded.eager]
    return result


def _describe_eager_variant(settings: Settings, variant: EagerVariant) -> Json:
    width, height = variant.size
    result: Json = {"transformation": variant.transformation, "width": width, "height": height}
    if variant.size_bytes is None:  # The variant isn't rendered yet.
        result["status"] = "processing"
    else:
        result["bytes"] = variant.size_bytes
    result["format"] = variant.kind.traits.extensions[0]
    return result | _url_fields(settings, variant.path)


def _pages_field(image: Upload) -> Json:
    """Returns the field `pages`, in which Cloudinary counts a document's pages or an animation's frames."""
    if pages := Format(image.content_type).document_pages(image.pages):
        return {"pages": pages}
    if image.frames > 1:
        return {"pages": image.frames}
    return {}


def _context_field(image: Upload) -> Json:
    """Returns the field `context`, which holds the texts among the image's metadata."""
    texts = {name: value for name, value in image.metadata.items() if isinstance(value, str)}
    return {"context": {"custom": texts}} if texts else {}


def _url_fields(settings: Settings, path: str) -> Json:
    url = _delivery_root(settings) + path
    return {"url": url, "secure_url": url}


def _delivery_root(settings: Settings) -> str:
    """Returns the part of a picture's URL before the cloud's name, such as `https://img.example.com/cloudinary/`.

    With the setting CLOUDINARY_HOST, it is the root of that host, with the scheme and port of PUBLIC_URL.
    """
    if not settings.cloudinary_host:
        return settings.base_url + PREFIX
    public_url = urlsplit(settings.base_url)
    port = f":{public_url.port}" if public_url.port else ""
    return f"{public_url.scheme}://{settings.cloudinary_host}{port}/"
