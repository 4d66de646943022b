"""Who sends a file as JSON is told to send a form."""

import pytest

from tests.support.api.gateway import ALICE, World

AS_JSON = {**ALICE, "Content-Type": "application/json"}
ADVICE = "JSON only imports a `url`. Send a file as multipart/form-data"


@pytest.mark.parametrize(
    ("body", "status"),
    [
        (b'{"image":{}}', 422),
        (b'{"photo":"/9j/4AAQ"}', 422),
        (b'{"url":"","file":"/9j/4AAQ"}', 422),
        (b'"/9j/4AAQ"', 422),
        (b'--form\r\nContent-Disposition: form-data; name="image"\r\n\r\n\xff\xd8\r\n--form--', 422),
        (b'{"image":"' + b"/9j/" * 20_000 + b'"}', 413),
    ],
    ids=["empty object", "base64", "beside url", "string", "form", "large"],
)
async def test_the_refusal_says_to_send_a_form(world: World, body: bytes, status: int) -> None:
    response = await world.http.post("/api/v1/images", content=body, headers=AS_JSON)
    assert response.status_code == status
    assert response.json()["detail"].count(ADVICE) == 1
    assert "/9j/" not in response.text


async def test_an_import_with_a_wrong_option_gets_no_such_advice(world: World) -> None:
    response = await world.http.post("/api/v1/images", json={"url": "http://127.0.0.1/a.jpg", "tags": 1}, headers=ALICE)
    assert response.status_code == 422
    assert ADVICE not in response.text
