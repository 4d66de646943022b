"""Clients that are generated from /openapi.json."""

import sys
from pathlib import Path

import pytest
from PIL import Image

from tests.support.files.pictures import photo_jpeg
from tests.support.running.node import npm_install, run_in

pytestmark = pytest.mark.slow

UV = Path(sys.executable).with_name("uv")

PYTHON = """
import os
from pathlib import Path

from generated import AuthenticatedClient
from generated.api.images import read_content as download
from generated.api.images import read_status
from generated.api.uploads import upload_image as upload
from generated.models import UploadImageFilesBody as Form
from generated.types import File

client = AuthenticatedClient(os.environ["URL"], os.environ["TOKEN"], httpx_args={"trust_env": False})
picture = File(open("cat.jpg", "rb"), "cat.jpg", "image/jpeg")
image = upload.sync(client=client, body=Form(image=picture, processing="resize:40|format:png"))
while read_status.sync(image.id, client=client, prefer="wait=30").status not in ("completed", "failed"):
    pass
Path("result").write_bytes(download.sync(image.id, client=client).payload.read())
"""

TYPESCRIPT = """
import createClient from "openapi-fetch"
import type { paths } from "./api.js"

const client = createClient<paths>()
const params = { path: { id: "1", name: "thumb" } }
// These three can also respond with something other than JSON.
const image = (await client.GET("/api/v1/images/{id}", { params })).data!
const rendition = (await client.GET("/api/v1/images/{id}/renditions/{name}", { params })).data!
const events = (await client.GET("/api/v1/events")).data!
const fields: [string, string, number] = [image.id, rendition.status, events.items.length]
// @ts-expect-error: an image has no such field
image.nothing
const picture: Blob = (await client.GET("/api/v1/images/{id}/content", { params, parseAs: "blob" })).data!
"""


@pytest.fixture
def description(standalone_stack, tmp_path):
    """Saves it as openapi.json."""
    response = standalone_stack.http.get("/openapi.json")
    (tmp_path / "openapi.json").write_bytes(response.content)
    return response.json()


def test_a_generated_python_client_uploads_waits_and_downloads(standalone_stack, description, tmp_path):
    # The generator's own environment also has what its clients need.
    tool = (UV, "tool", "run", "--system-certs", "--python", sys.executable, "--from", "openapi-python-client==0.29.1")
    options = ("--path", "openapi.json", "--meta", "none", "--output-path", "generated", "--fail-on-warning")
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(80, 60))

    run_in(tmp_path, *tool, "openapi-python-client", "generate", *options)
    run_in(tmp_path, *tool, "python", "-c", PYTHON, URL=standalone_stack.url, TOKEN=standalone_stack.token())

    assert len(list(tmp_path.glob("generated/api/*/[!_]*.py"))) == sum(map(len, description["paths"].values()))
    with Image.open(tmp_path / "result") as result:
        assert (result.format, result.size) == ("PNG", (40, 30))


@pytest.mark.usefixtures("description")
def test_generated_typescript_types_have_the_fields_of_the_json(tmp_path):
    npm_install(tmp_path, "openapi-typescript@7.13.0", "openapi-fetch@0.17.0", "typescript@5.9.3")
    (tmp_path / "use.ts").write_text(TYPESCRIPT)

    run_in(tmp_path, "openapi-typescript", "openapi.json", "--output", "api.ts")

    assert run_in(tmp_path, "tsc", "--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext", "use.ts") == ""
