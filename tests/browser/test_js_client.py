"""The JavaScript client as an application installs it.

The tests of the page and the shop run it in a browser.
"""

import re
import shutil
from pathlib import Path

import pytest

from tests.browser.actions import CLIENT, ROOT
from tests.support.running.node import npm_install, run_in

EXAMPLES = re.findall(r"```js\n(.*?)```", (CLIENT / "README.md").read_text(), re.DOTALL)
BY_PATH = """
import { SourceUrls } from "image-processor-client"
import { createLoader } from "image-processor-client/next"
await links.srcset(image, [400], { ratio: 1, expiresAt: new Date(), private: true })
const remaking: boolean | undefined = (await service.remake(image, "thumb")).remaking
const pageName: string = (await service.pages(await service.upload(new Blob(), { requestId: "a" }), "ocr"))[0].name
await service.link(image, "flip", { expiresIn: 60, private: true })
await new SourceUrls("http://localhost/s/a").url("a.jpg", { w: 400, expiresAt: new Date() })
const signed: string = await new SourceUrls("http://localhost/s/a", "key").url("a.jpg", { w: 400, fit: "max", \
expiresIn: 60 })
await new SourceUrls("http://localhost/s/a").srcset("a.png", [400], { lossless: true, cs: "origin", sepia: 80 })
const unsigned: string = createLoader("http://localhost/s/a", { parameters: { q: 60 } })({ src: "a.jpg", width: 400 })
createLoader({ prefixes: { "/": "http://localhost/s/a", "/account/": null } })({ src: "/a.jpg", width: 400 })
"""


def test_it_works_in_node_and_so_does_its_first_example(stack, tmp_path):
    npm_install(tmp_path, CLIENT)
    shutil.copy(ROOT / "tests/data/captions/no-zone.jpg", tmp_path)
    shutil.copytree(ROOT / "samples", tmp_path / "samples")
    for name in ("client.test.mjs", "sources.test.mjs", "next.test.mjs"):
        shutil.copy(Path(__file__).with_name(name), tmp_path)
    (tmp_path / "example.js").write_text(EXAMPLES[0].replace("http://localhost:3000", stack.url))

    run_in(tmp_path, "node", "client.test.mjs", SERVICE_URL=stack.url)
    run_in(tmp_path, "node", "sources.test.mjs")
    run_in(tmp_path, "node", "next.test.mjs")

    assert "/resize:800/format:auto 800w" in run_in(tmp_path, "node", "example.js")
    assert [each.name for each in (tmp_path / "node_modules").glob("[!.]*")] == ["image-processor-client"]


@pytest.mark.slow
def test_the_types_accept_the_example_and_refuse_a_mistake(tmp_path):
    npm_install(tmp_path, CLIENT, "typescript@7.1.2", "@types/node@26.6.13")
    mistake = "// @ts-expect-error\nservice.ticket({ priority: 'urgent' })\n"
    (tmp_path / "example.ts").write_text(EXAMPLES[0] + BY_PATH + mistake)

    run_in(tmp_path, "tsc", "--strict", "--noEmit", "--module", "nodenext", "--types", "node", "example.ts")
