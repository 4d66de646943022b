"""The ways in which the clients of a chaos run send a picture.

Each returns the last response that it got.
"""

import httpx

from common.domain.processings.processing import DEFAULT
from tests.support.api.direct_uploads import UPLOADS, announcement

SECOND = "resize:40"


async def as_form(http, gateway, authorization, order):
    form = {"processing": order.sample.processing or DEFAULT, "priority": order.priority}
    if order.has_second:
        form["rendition"] = f"second={SECOND}"
    return await _post(http, f"{gateway}/api/v1/upload", authorization, order, form)


async def by_ticket(http, gateway, authorization, order):
    ticket = await _credentials(http, f"{gateway}/api/v1/tickets", authorization, order, {})
    if not ticket.is_success:
        return ticket
    return await _post(http, gateway + httpx.URL(ticket.json()["url"]).path, {}, order, {})


async def directly(http, gateway, authorization, order):
    content = order.sample.content
    announced = await _credentials(
        http, gateway + UPLOADS, authorization, order, announcement(content, filename=order.filename)
    )
    if not announced.is_success:
        return announced
    upload = announced.json()
    sent = await http.request(**upload["upload"], content=content)
    if not sent.is_success:
        # A store that is being broken may return anything. That response isn't the service's.
        raise httpx.RemoteProtocolError(sent.text)
    return await http.post(gateway + upload["links"]["complete"], headers=authorization)


async def _credentials(http, url, authorization, order, body):
    """All attempts of an order use the first ticket or announcement, so they have to make one image."""
    if not order.permits:
        options = {"processing": order.sample.processing or DEFAULT, "priority": order.priority}
        options["renditions"] = {"second": SECOND} if order.has_second else {}
        response = await http.post(url, headers=authorization, json=body | options)
        if not response.is_success:
            return response
        order.permits.append(response)
    return order.permits[0]


async def _post(http, url, authorization, order, form):
    headers = authorization | ({"Idempotency-Key": order.key} if order.key else {})
    return await http.post(url, headers=headers, files={"image": (order.filename, order.sample.content)}, data=form)


WAYS = {as_form: 3, by_ticket: 1, directly: 1}
