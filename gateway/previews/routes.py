"""The route that shows what a processing makes of an image, without keeping the picture."""

from functools import partial
from typing import Annotated
from urllib.parse import urlencode

from fastapi import APIRouter, Query, Request, Response

from common.domain.processings.presets import names_preset
from gateway.auth import Caller
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.requests.parameters import DESCRIBED_IN_QUERY, ImageId, linked
from gateway.responses.pictures import download, policy_of
from gateway.responses.reading import BYTES, IMAGE, add_read
from gateway.state import InGateway

Text = Annotated[
    str | None, Query(description="as in a link, with | between the steps", json_schema_extra=DESCRIBED_IN_QUERY)
]


def previews_router() -> APIRouter:
    router = APIRouter(tags=["Renditions"], responses=DOCUMENTED)
    add_read(router, f"{IMAGE}/preview", preview_image, response_class=Response, responses={200: BYTES[200]})
    return router


async def preview_image(
    caller: Caller, gateway: InGateway, image_id: ImageId, request: Request, processing: Text = None
) -> Response:
    """The picture that a link with this processing would show. It isn't kept, so it costs no rendition and no quota."""
    image = await gateway.image(caller, image_id)
    asked = linked(processing, gateway.settings)
    preview = await gateway.previews.render(
        HttpRequester(request), caller, image, asked, is_preset=names_preset(processing)
    )
    content, body = preview.content, preview.body
    headers = {
        **policy_of(content),
        "Cache-Control": "private",
        "Vary": "Accept, Authorization",
        "Content-Type": content.content_type,
        "Content-Length": str(content.size_bytes),
    }
    if preview.steps.canonical != asked:
        headers["Content-Location"] = "preview?" + urlencode({"processing": preview.steps.canonical}, safe=":=")
    if body is not None:
        return Response(b"" if request.method == "HEAD" else body, headers=headers)
    if request.method == "HEAD":
        await gateway.previews.discard(content)
        return Response(headers=headers)
    return await download(
        gateway, caller.payer, content, None, headers, afterwards=partial(gateway.previews.discard, content)
    )
