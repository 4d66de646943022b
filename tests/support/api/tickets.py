"""Issues tickets, and uploads with them."""

from tests.support.api.gateway import ALICE, PICTURE

TICKETS = "/api/v1/tickets"


async def ticket(world, **options):
    response = await world.http.post(TICKETS, headers=ALICE, json=options or None)
    assert response.status_code == 201, response.text
    return response.json()["url"]


async def send(world, url, content=PICTURE, headers=None, **form):
    return await world.http.post(url, files={"file": ("cat.jpg", content)}, data=form, headers=headers)
