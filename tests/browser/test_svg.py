"""A cleaned SVG is harmless in Chromium, and looks like its original."""

import io
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest
from PIL import Image

LOGO = """<?xml version="1.0"?>
<?xml-stylesheet href="{site}/asked/instruction.css"?>
<svg xmlns="http://www.w3.org/2000/svg" xmlns:xlink="http://www.w3.org/1999/xlink" width="200" height="100"
     onload="ran.push('onload')">
  <script>ran.push('script')</script>
  <script href="{site}/asked/script.js"/>
  <style>@import url({site}/asked/import.css);</style>
  <style>.left {{ fill: #f00 }} svg {{ background-image: url({site}/asked/background.png) }}</style>
  <linearGradient id="blue"><stop stop-color="#00f"/></linearGradient>
  <rect class="left" width="100" height="100"/>
  <rect x="100" width="100" height="100" style="fill: url(#blue)"/>
  <image x="200" width="9" height="9" href="{site}/asked/image.png"/>
  <image x="200" width="9" height="9" xlink:href="/asked/relative.png"/>
  <use href="{site}/asked/use.svg#part"/>
  <foreignObject x="200" width="9" height="9">
    <iframe xmlns="http://www.w3.org/1999/xhtml" src="{site}/asked/frame"/>
  </foreignObject>
  <path id="línea" d="M 110 90 h 80"/>
  <text><textPath xlink:href="#línea">Curved</textPath></text>
  <foreignObject width="100" height="40">
    <div xmlns="http://www.w3.org/1999/xhtml" style="background: url({site}/asked/label.png)">
      <style/><b>Start</b><br/>here <i hidden="">*{{ background: url(/only-in-a-page.png) }}</i>
      <img hidden="" src="{site}/asked/img.png" onerror="document.title = 'ran'"/>
    </div>
  </foreignObject>
</svg>"""


@pytest.fixture
def site(tmp_path):
    """Serves `tmp_path` without a content security policy.

    `asked`: the requests for files that the logo names.
    """
    asked = set()

    class Files(SimpleHTTPRequestHandler):
        def __init__(self, *arguments):
            super().__init__(*arguments, directory=tmp_path)

        def log_request(self, *_):
            if self.path.startswith("/asked/"):
                asked.add(self.path)

    with ThreadingHTTPServer(("127.0.0.1", 0), Files) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield SimpleNamespace(url=f"http://127.0.0.1:{server.server_port}", asked=asked)
        server.shutdown()


def test_cleaned_file_is_inert_and_looks_the_same(browser, stack, site, tmp_path):
    user = stack.as_user()
    original = LOGO.format(site=site.url).encode()
    image = stack.final(user, stack.upload(user, original, "logo.svg").raise_for_status().json()["id"])
    link = stack.http.post(f"{image['links']['self']}/links", headers=user, json={"processing": "format:svg"}).json()[
        "url"
    ]
    (tmp_path / "cleaned.svg").write_bytes(stack.http.get(link).raise_for_status().content)
    (tmp_path / "original.svg").write_bytes(original)

    with browser.new_page(viewport={"width": 200, "height": 100}) as page:
        page.add_init_script("window.ran = []")

        def opened(url):
            page.goto(url, wait_until="networkidle")
            assert page.evaluate("document.documentElement.localName") == "svg"
            return page.evaluate("ran"), site.asked

        def shown(url):
            page.set_content(f'<body style="margin: 0"><img src="{url}">')
            return Image.open(io.BytesIO(page.screenshot())).convert("RGB")

        page.goto(site.url)
        picture = shown(link)
        assert [picture.getpixel((x, 50)) for x in (50, 150)] == [(255, 0, 0), (0, 0, 255)]
        assert picture == shown(f"{site.url}/original.svg")

        assert opened(link) == ([], set())
        # Whoever copies the file to another server loses the response's policy.
        assert opened(f"{site.url}/cleaned.svg") == ([], set())
        # An HTML parser reads it by other rules.
        page.goto(site.url)
        requests = []
        page.on("request", lambda request: requests.append(request.url))
        page.set_content((tmp_path / "cleaned.svg").read_text(), wait_until="networkidle")
        assert (page.locator("foreignObject b").inner_text(), page.evaluate("ran"), page.title(), requests) == (
            "Start",
            [],
            "",
            [],
        )
        # The original shows that this test notices scripts and requests.
        ran, asked = opened(f"{site.url}/original.svg")
        assert ran == ["script", "onload"]
        assert len(asked) == LOGO.count("/asked/")
