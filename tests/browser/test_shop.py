"""examples/shop, started by its one command."""

import httpx
import pytest

from tests.browser.actions import PHOTO
from tests.browser.shop_example import SHOP, add_a_photo, http, running_shop
from tests.support.polling import wait_until
from tests.support.running.stack import free_port


def test_a_visitors_photo_appears_stays_and_goes(page, tmp_path):
    port = free_port()
    service = f"http://localhost:{port}"
    with running_shop(tmp_path, [SHOP / "run", "--data", "data"], free_port(), GATEWAY_PORT=str(port)) as shop:
        add_a_photo(page, shop)
        image_id = page.locator("figure").get_attribute("id")
        assert http("POST", f"{shop}/webhook", json={"data": {"id": image_id}}).status_code == 400

        with running_shop(tmp_path, ["node", SHOP / "shop.mjs"], free_port(), SERVICE_URL=service) as restarted:
            assert image_id in http("GET", restarted).text

        login = {"grant_type": "client_credentials", "client_id": "my-backend", "client_secret": "secret"}
        token = http("POST", f"{service}/realms/ImageProcessor/protocol/openid-connect/token", data=login).json()[
            "access_token"
        ]
        http("DELETE", f"{service}/api/v1/images/{image_id}", headers={"Authorization": f"Bearer {token}"})
        wait_until(lambda: image_id not in http("GET", shop).text, "the photo to go", 30)

        original = {"files": {"image": ("alone.jpg", PHOTO)}, "data": {"processing": "none", "tag": "product:tent"}}
        http(
            "POST", f"{service}/api/v1/images", headers={"Authorization": f"Bearer {token}"}, **original
        ).raise_for_status()
        wait_until(lambda: "alone.jpg" in http("GET", shop).text, "a photo without renditions", 30)

    for stopped in (service, shop):
        with pytest.raises(httpx.ConnectError):
            http("GET", stopped)
