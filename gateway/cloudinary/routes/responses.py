"""Writes pictures and errors as Cloudinary's API does."""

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
from gateway.cloudinary.manage_pictures import CloudPictures
from gateway.cloudinary.signatures import response_signature
from gateway.cloudinary.transform_file import EagerVariant
from gateway.cloudinary.upload_picture import Uploaded
from gateway.problems import UNAVAILABLE_SECONDS, kind_of

Json = dict[str, Any]
# Ours, and Cloudinary's for it. Any other is 400. With a status that it doesn't know, Node's SDK drops the message.
_STATUSES = {401: 401, 404: 404, 429: 420, 503: 500}


def json_response(content: Json, status: int = 200, headers: dict[str, str] | None = None) -> JSONResponse:
    return JSONResponse(content, status, {"Cache-Control": "no-store", **(headers or {})})


def error_response(error: ImageProcessorError) -> JSONResponse:
    message = error.detail
    headers = {}
    if isinstance(error, UnsupportedMedia):
        message = f"Invalid image file. {message} (Video and raw files aren't supported.)"
    elif isinstance(error, RateLimited | Unavailable):
        headers["Retry-After"] = str(error.reset_seconds) if isinstance(error, RateLimited) else UNAVAILABLE_SECONDS
    return json_response({"error": {"message": message}}, _STATUSES.get(kind_of(error).status, 400), headers)


def resource(settings: Settings, pictures: CloudPictures, image: Upload, public_id: str | None = None) -> Json:
    """Describes a picture.

    `public_id`: for one that doesn't have its key.
    """
    public_id = public_id or pictures.public_id(image)
    kind = Format(image.content_type)
    version = version_of(image)
    folder, _, name = public_id.rpartition("/")
    context = {key: value for key, value in image.metadata.items() if isinstance(value, str)}
    return {
        "asset_id": image.id.hex,
        "public_id": public_id,
        "version": version,
        "version_id": image.id.hex,
        "width": image.width,
        "height": image.height,
        "format": kind.traits.extensions[0],
        "resource_type": "image",
        "created_at": datetime.fromtimestamp(version, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
        "tags": list(image.tags),
        **({"pages": image.pages or image.frames} if image.pages or image.frames > 1 else {}),
        "bytes": image.size_bytes,
        "type": "upload",
        "etag": image.sha256[:32],
        "placeholder": False,
        **_urls(settings, pictures.url_path(image, public_id)),
        "folder": folder,
        "asset_folder": folder,
        "display_name": name,
        **({"context": {"custom": context}} if context else {}),
    }


def upload_result(settings: Settings, pictures: CloudPictures, uploaded: Uploaded, request_signature: str) -> Json:
    image = uploaded.image
    public_id = uploaded.public_id
    return resource(settings, pictures, image, public_id) | {
        "signature": response_signature(pictures.cloud, public_id, version_of(image), request_signature),
        "original_filename": PurePosixPath(image.filename).stem,
        **({"existing": True} if uploaded.existing else {}),
        **({"overwritten": True} if uploaded.overwritten else {}),
        **({"eager": [_eager(settings, each) for each in uploaded.eager]} if uploaded.eager else {}),
    }


def _eager(settings: Settings, variant: EagerVariant) -> Json:
    return {
        "transformation": variant.transformation,
        "width": variant.size[0],
        "height": variant.size[1],
        **({"status": "processing"} if variant.size_bytes is None else {"bytes": variant.size_bytes}),
        "format": variant.kind.traits.extensions[0],
        **_urls(settings, variant.path),
    }


def _urls(settings: Settings, path: str) -> Json:
    """CLOUDINARY_HOST has the scheme and the port of PUBLIC_URL."""
    base = settings.base_url + PREFIX
    own = urlsplit(settings.base_url)
    if settings.cloudinary_host:
        base = f"{own.scheme}://{settings.cloudinary_host}{f':{own.port}' if own.port else ''}/"
    return {"url": base + path, "secure_url": base + path}
