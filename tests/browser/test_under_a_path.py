"""The service behind a real nginx that strips a path, with the configuration in the manual."""

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.actions import PHOTO, expect_done, file, row, send
from tests.support.deployment.nginx import NGINX, ROOT, require_program
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedServer
from tests.support.running.stack import Process
from tests.support.servers.sockets import free_port


class UnderPath(ForkedServer):
    public_url = ""

    def command(self):
        return ["serve", "--url", self.public_url]


def configuration(port, gateway_port):
    location = re.search(
        r"```nginx\n(location \^~ /pictures/.*?)```", (ROOT / "docs/operations/proxy.md").read_text(), re.DOTALL
    )[1]
    folders = "".join(f"{kind}_temp_path temporary;" for kind in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    server = f"listen 127.0.0.1:{port}; {location.replace(':3000', f':{gateway_port}')}"
    return (
        "daemon off; master_process off; pid nginx.pid; "
        f"events {{}} http {{ access_log off; {folders} server {{ {server} }} }}"
    )


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    require_program(NGINX, "-v")
    folder = tmp_path_factory.mktemp("path")
    port = free_port()
    with closing(UnderPath(folder, {})) as stack:
        stack.public_url = f"http://127.0.0.1:{port}/pictures"
        stack.start()
        (folder / "nginx.conf").write_text(configuration(port, stack.port))
        nginx = Process(
            ["-e", "stderr", "-p", f"{folder}/", "-c", "nginx.conf"], {}, folder / "nginx.log", [str(NGINX)]
        )
        try:
            wait_until(lambda: (folder / "nginx.pid").exists() or not nginx.is_running(), "nginx to listen")
            assert nginx.is_running(), nginx.log.read_text()
            yield stack
        finally:
            nginx.kill()


def test_a_program_uploads_follows_location_and_downloads(server):
    url = server.public_url
    headers = server.as_user() | {"Prefer": "wait=30"}
    upload = server.http.post(f"{url}/api/v1/upload", headers=headers, files={"image": ("dog.jpg", PHOTO)})
    location = upload.headers["Location"]

    for address in (upload.url.join(location), url + location, server.url + location):
        image = server.http.get(address, headers=headers).json()
        assert image["status"] == "completed"
    assert server.http.get(url + image["result"]["download_url"], headers=headers).status_code == 200
    assert [server.http.get(url + path).status_code for path in ("/metrics", "/pictures/metrics")] == [404, 404]


def test_the_page_uploads_and_shows_a_picture(page, server):
    page.goto(server.public_url)
    page.get_by_label("API key").fill(server.token())
    page.keyboard.press("Enter")
    send(page, file("cat.jpg"))

    expect_done(page, "cat.jpg")
    expect(row(page, "cat.jpg").locator("img.loaded")).to_be_visible()


def test_the_docs_send_their_requests_below_the_path(page, server):
    page.goto(f"{server.public_url}/docs")
    page.locator('[data-path="/health"]').click()
    page.get_by_role("button", name="Try it out").click()
    with page.expect_response("**/health") as health:
        page.get_by_role("button", name="Execute").click()

    assert (health.value.url, health.value.status) == (f"{server.public_url}/health", 200)
    assert page.evaluate("ui.getConfigs().oauth2RedirectUrl") == f"{server.public_url}/docs/oauth2-redirect"
