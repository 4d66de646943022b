"""Tries the usual generators.

That takes minutes, so only `scripts/clients` runs this file.

Each generator's program uploads cat.jpg, saves the result, and prints the image's id and status.
"""

import json
import shutil
import sys
from functools import partial
from pathlib import Path

import pytest
from PIL import Image

from tests.support.files.pictures import photo_jpeg
from tests.support.running.node import npm_install, run_in

pytestmark = pytest.mark.timeout(1200)

HERE = Path(__file__).parent
GENERATOR = "org.openapitools:openapi-generator-cli:7.27.0"
# Orval 7 does not compile with axios 1.23
TYPESCRIPT = ("typescript@5.9.3", "tsx@4.23.18", "@types/node@20.19.43", "axios@1.12.2")
OF_NPM = {
    "hey-api": ("@hey-api/openapi-ts@0.95.0", "openapi-ts --input ./openapi.json --output client"),
    "orval": ("orval@7.13.2", "orval --input ./openapi.json --output client.ts"),
}


@pytest.fixture(scope="module")
def jar(tmp_path_factory):
    folder = tmp_path_factory.mktemp("generator")
    run_in(folder, "mvn", "-B", "dependency:copy", f"-Dartifact={GENERATOR}", "-DoutputDirectory=.")
    return next(folder.glob("*.jar"))


def run_program(name, folder, run):
    if name == "python":
        uv = (Path(sys.executable).with_name("uv"), "run", "--system-certs", "--no-project", "--python", sys.executable)
        return run(*uv, "--with-requirements", "client/requirements.txt", HERE / "upload.py", PYTHONPATH="client")
    if name == "java":
        run("mvn", "-B", "-f", "client", "compile", "dependency:copy-dependencies")
        return run("java", "-cp", "client/target/classes:client/target/dependency/*", HERE / "Upload.java")
    if name == "go":
        run("go", "-C", "client", "mod", "tidy")
        run("go", "-C", "client", "build", "-o", folder / "upload", HERE / "upload.go")
        return run(folder / "upload")
    for file in ("shared.ts", f"{name}.ts"):
        shutil.copy(HERE / file, folder)
    run("tsc", "--strict", "--noEmit", "--skipLibCheck", "--target", "es2022", "--module", "preserve", f"{name}.ts")
    return run("tsx", f"{name}.ts")


@pytest.mark.parametrize("name", ["python", "java", "go", "typescript-fetch", "typescript-axios", *OF_NPM])
def test_a_client_uploads_waits_and_downloads(name, standalone_stack, tmp_path, request):
    (tmp_path / "openapi.json").write_bytes(standalone_stack.http.get("/openapi.json").content)
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(80, 60))
    if name in OF_NPM:
        package, command = OF_NPM[name]
        npm_install(tmp_path, package, *TYPESCRIPT)
        run_in(tmp_path, *command.split())
    else:
        # Go's constants share a namespace. Naming them in the description would rename them in openapi-python-client
        # too.
        options = f"-i openapi.json -g {name} -o client" + (" -p enumClassPrefix=true" if name == "go" else "")
        run_in(tmp_path, "java", "-jar", request.getfixturevalue("jar"), "generate", *options.split())
        if name.startswith("typescript"):
            npm_install(tmp_path, *TYPESCRIPT)
    run = partial(run_in, tmp_path, URL=standalone_stack.url, TOKEN=standalone_stack.token())

    image_id, status = run_program(name, tmp_path, run).split()

    image = standalone_stack.http.get(f"/api/v1/images/{image_id}", headers=standalone_stack.as_user()).json()
    assert (status, image["tags"], set(image["renditions"])) == ("completed", ["red", "sale"], {"default", "thumb"})
    with Image.open(tmp_path / "result") as result:
        assert (result.format, result.size) == ("PNG", (40, 30))


def test_postman_uploads_waits_downloads_and_lists(standalone_stack, tmp_path):
    (tmp_path / "openapi.json").write_bytes(standalone_stack.http.get("/openapi.json").content)
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(80, 60))
    (tmp_path / "dog.jpg").write_bytes(photo_jpeg(800, 400))
    shutil.copy(HERE / "postman.cjs", tmp_path)
    npm_install(tmp_path, "openapi-to-postmanv2@6.4.6", "newman@6.2.2")

    found = json.loads(
        run_in(tmp_path, "node", "postman.cjs", URL=standalone_stack.url, TOKEN=standalone_stack.token())
    )

    assert found["status"] == "completed"
    assert [(image["tags"], list(image["renditions"])) for image in found["newest"]] == [([], ["default"])] * 3
    with Image.open(tmp_path / "result") as result:
        assert result.size == (800, 400)


def test_bruno_uploads_reads_downloads_and_lists(standalone_stack, tmp_path):
    (tmp_path / "openapi.json").write_bytes(standalone_stack.http.get("/openapi.json").content)
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(80, 60))
    shutil.copy(HERE / "bruno.cjs", tmp_path)
    npm_install(tmp_path, "@usebruno/converters@0.23.0", "@usebruno/cli@4.3.0")
    run = partial(run_in, tmp_path, "node", "bruno.cjs", URL=standalone_stack.url, TOKEN=standalone_stack.token())

    [upload] = json.loads(run(json.dumps({"image": ["cat.jpg"]}), "Upload a picture"))
    assert upload["status"] == 202, upload
    image = standalone_stack.final(standalone_stack.as_user(), upload["data"]["id"])
    responses = json.loads(
        run(json.dumps({"id": image["id"]}), "Read its status", "Download the result", "List images")
    )

    assert (image["tags"], list(image["renditions"])) == ([], ["default"])
    assert [response["status"] for response in responses] == [200] * 3
    assert responses[0]["data"]["status"] == "completed"
