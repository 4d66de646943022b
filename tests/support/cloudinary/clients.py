"""One way to call the SDKs of Python and Node, so that a test runs on each."""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import cloudinary
import cloudinary.api
import cloudinary.uploader
import cloudinary.utils
from cloudinary.exceptions import Error

from tests.support.running.node import node_path, run_in

HERE = Path(__file__).parent
EXAMPLE = HERE.parents[2] / "examples/cloudinary"
# multer-storage-cloudinary wants version 1 of the SDK.
PACKAGES = (
    "cloudinary-1@npm:cloudinary@1.41.3",
    "multer-storage-cloudinary@4.0.0",
    "@strapi/provider-upload-cloudinary@5.52.3",
)
GUARD = ("--require", str(HERE / "loopback.cjs"))
STATUSES = {"BadRequest": 400, "AuthorizationRequired": 401, "NotFound": 404}


class Refused(Exception):
    """The error that a client gave its application.

    Python's SDK tells the status by the exception's class.
    """

    def __init__(self, message, name=None, status=None):
        super().__init__(message)
        self.name = name
        self.status = status


class PythonSdk:
    def __call__(self, path, *arguments, **options):
        part, method = path.split(".")
        try:
            return getattr(getattr(cloudinary, part), method)(*arguments, **options)
        except Error as error:
            raise Refused(str(error), type(error).__name__, STATUSES.get(type(error).__name__)) from error

    def upload_stream(self, path, **options):
        with Path(path).open("rb") as file:
            return self("uploader.upload", file, **options)

    def url(self, public_id, **options):
        return self("utils.cloudinary_url", public_id, **options)[0]


class NodeSdk:
    def __init__(self, node, package):
        self._node = node
        self._package = package

    def __call__(self, path, *arguments, **options):
        return self._node("sdk", self._package, path, [*arguments, options])

    def upload_stream(self, path, **options):
        return self("uploader.upload_stream", path, **options)

    def url(self, public_id, **options):
        return self("utils.url", public_id, **options)


def install(folder):
    """Installs the example application, and the plug-ins beside it."""
    for file in (EXAMPLE / "package.json", EXAMPLE / "app.js", HERE / "calls.cjs"):
        shutil.copy(file, folder)
    run_in(
        folder,
        "npm",
        "install",
        "--legacy-peer-deps",
        "--ignore-scripts",
        "--prefer-offline",
        "--no-audit",
        "--no-fund",
        *PACKAGES,
    )


@contextmanager
def running_node(folder, variable):
    """Yields a function that makes one of the calls in calls.cjs.

    `variable` is CLOUDINARY_URL.
    """
    environment = os.environ | {"PATH": node_path(), "CLOUDINARY_URL": variable}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "encoding": "utf-8"}
    with subprocess.Popen(
        ["node", *GUARD, "--unhandled-rejections=none", "calls.cjs"], cwd=folder, env=environment, **pipes
    ) as node:

        def call(*values):
            print(json.dumps(values), file=node.stdin, flush=True)
            response = json.loads(node.stdout.readline())
            if "error" in response:
                raise Refused(**response["error"])
            return response["result"]

        try:
            yield call
        finally:
            node.kill()
