"""examples/cutout in the sandbox of `serve`, with a tiny model.

A release also fetches and runs the real one.
"""

import hashlib
import io
import json
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from PIL import Image

from tests.support.imaging.onnx_models import install_into, make_model, onnx_environment
from tests.support.running.stack import OneServer

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cutout")]

ROOT = Path(__file__).parents[2]
MODEL = "cutout/model/ormbg.onnx"
# Red is the subject. Green gets a random opacity, which tells one run of the model from another.
# Its range is one in which the mask's curve keeps values apart.
TINY = """tiny (float[1, 3, 16, 32] pixels) => (float[1, 1, 16, 32] opacity) {
    red, green, blue = Split <axis = 1> (pixels)
    chance = RandomUniform <shape = [1], low = 0.2, high = 0.55, seed = 12345.0> ()
    stamp = Mul (green, chance)
    opacity = Add (red, stamp)
}"""
RENDITIONS = [f"w{width}=cutout|resize:{width}|format:webp" for width in (320, 640, 960, 1280)]


def stripes(*colours, kind="PNG"):
    picture = Image.new("RGBA" if kind == "PNG" else "RGB", (90, 30))
    for index, colour in enumerate(colours):
        picture.paste(colour, (30 * index, 0, 30 * index + 30, 30))
    return encoded(picture, kind)


def encoded(picture, kind="PNG"):
    picture.save(file := io.BytesIO(), kind)
    return file.getvalue()


def opacities(response, points=((1 / 6, 0.5), (0.5, 0.5), (5 / 6, 0.5))):
    assert response.status_code == 200, response.text
    alpha = Image.open(io.BytesIO(response.content)).getchannel("A")
    return [alpha.getpixel((int(x * alpha.width), int(y * alpha.height))) for x, y in points]


def run_python(plugin, *arguments):
    return subprocess.run(
        [sys.executable, *arguments], env=os.environ | onnx_environment(plugin), capture_output=True, text=True
    )


def readme_commands(word):
    """Returns the README's first block of commands that contains `word`."""
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "examples/cutout/README.md").read_text(), re.DOTALL)
    matches = [block for block in blocks if word in block]
    assert matches, f"no command in the README has {word}"
    return matches[0]


@contextmanager
def serving(folder, plugin):
    (folder / "photos").mkdir()
    (folder / "photos/a.jpg").write_bytes(stripes("red", "blue", "blue", kind="JPEG"))
    source = {"origin": str(folder / "photos"), "public": True, "owner": "user", "unsigned": ["cutout"]}
    settings = {"SOURCES": json.dumps({"shop": source}), "RENDER_MEMORY_BYTES": "1610612736", "WORKER_PROCESSES": "1"}
    with closing(OneServer(folder, onnx_environment(plugin) | settings)) as server:
        server.start()
        yield server


def upload(server, content, renditions=RENDITIONS):
    response = server.upload(server.as_user("cutter"), content, "photo.png", rendition=renditions)
    assert response.is_success, response.text
    return response.json()["id"]


def results(server, image_id):
    image = server.final(server.as_user("cutter"), image_id, 300)
    assert image["status"] == "completed", image
    return [server.http.get(each["result"]["url"]) for each in image["renditions"].values()]


@pytest.fixture
def plugin(tmp_path):
    install_into(tmp_path / "plugin", ROOT / "examples/cutout")
    return tmp_path / "plugin"


@pytest.fixture(scope="module")
def tiny_plugin(tmp_path_factory):
    plugin = tmp_path_factory.mktemp("plugin")
    install_into(plugin, ROOT / "examples/cutout")
    (plugin / MODEL).parent.mkdir()
    make_model(plugin / MODEL, TINY)
    return plugin


@pytest.fixture(scope="module")
def server(tmp_path_factory, tiny_plugin):
    with serving(tmp_path_factory.mktemp("cutout"), tiny_plugin) as server:
        yield server


def test_jpeg_by_path_gets_a_transparent_background(server):
    assert opacities(server.http.get("/s/shop/a.jpg?bg-remove=true&auto=format")) == pytest.approx([255, 0, 0], abs=4)


def test_transparent_parts_stay_transparent(server):
    [result] = results(server, upload(server, stripes("red", "#ff000000", "#ff000080"), ["cut=cutout"]))

    assert opacities(result) == [255, 0, 128]


def test_haze_goes_and_the_subject_turns_solid_but_edges_stay_soft(server):
    unsure = stripes((35, 0, 0), (84, 0, 0), (160, 0, 0))  # the tiny model's opacity is the red value

    [result] = results(server, upload(server, unsure, ["cut=cutout"]))

    assert opacities(result) == [0, 102, 255]


def test_widths_of_one_photo_share_a_run_of_the_model(server):
    first = [opacities(each) for each in results(server, upload(server, stripes("red", "lime", "blue")))]
    [other] = map(opacities, results(server, upload(server, stripes("blue", "lime", "red"), RENDITIONS[:1])))

    assert first == [[255, first[0][1], 0]] * 4
    assert other[::2] == [0, 255]
    assert other[1] != first[0][1]


def test_readme_installs_and_finds_its_command_after_the_quickstart(tmp_path):
    uv = Path(sys.executable).with_name("uv")
    subprocess.run([uv, "venv", "-q", "--python", sys.executable, tmp_path / ".venv"], check=True)
    (tmp_path / ".venv/bin/uv").symlink_to(uv)
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    commands = readme_commands("cutout-fetch-model").replace("cutout-fetch-model", "cutout-fetch-model --help")
    commands = commands.replace("pip install", "pip install --no-deps")
    # The plugin's imports come from this environment, but none of its programs do. Only the new one may be installed
    # into.
    terminal = {
        "PATH": os.defpath,
        "PYTHONPATH": os.pathsep.join(sys.path),
        "PIP_REQUIRE_VIRTUALENV": "1",
        "VIRTUAL_ENV": "",
    }

    ended = subprocess.run(
        ["sh", "-ec", commands], cwd=tmp_path, env=os.environ | terminal, capture_output=True, text=True
    )

    assert ended.returncode == 0, ended.stderr
    assert "--url" in ended.stdout


def test_readme_makes_a_source_and_shows_a_cut_by_path(tiny_plugin, tmp_path):
    start = shlex.split(readme_commands("image-processor standalone").replace("./docs", f"{tmp_path}/docs"))
    settings = dict(word.split("=", 1) for word in start if "=" in word)
    photo = tmp_path / "docs/images/recipes/cup-original.webp"
    photo.parent.mkdir(parents=True)
    photo.write_bytes(stripes("blue", "red", "blue", kind="WEBP"))

    with closing(OneServer(tmp_path, onnx_environment(tiny_plugin) | settings)) as server:
        server.start()
        commands = readme_commands("curl").replace("http://localhost:3000", server.url)
        logins = {"TOKEN": server.token(), "CUTTER": server.token("cutter")}
        subprocess.run(["sh", "-ec", commands], cwd=tmp_path, env=os.environ | logins, check=True)

        assert opacities(server.http.get("/s/shop/cut/cup.png?w=60&auto=format")) == pytest.approx([0, 255, 0], abs=4)


def test_telemetry_is_off_before_onnxruntime_is_imported(plugin):
    (plugin / "onnxruntime.py").write_text(
        "import os; print(os.environ.get('ORT_DISABLE_TELEMETRY')); raise SystemExit"
    )
    (plugin / MODEL).parent.mkdir()
    (plugin / MODEL).touch()
    script = (
        "import os; del os.environ['ORT_DISABLE_TELEMETRY']; import cutout; print('imported'); cutout.Cutout().load()"
    )

    assert run_python(plugin, "-c", script).stdout.split() == ["imported", "1"]


def test_missing_model_names_the_command(plugin):
    assert (
        "is missing. Run cutout-fetch-model" in run_python(plugin, "-c", "import cutout; cutout.Cutout().load()").stderr
    )


def test_fetch_installs_only_the_pinned_file_and_only_once(plugin, tmp_path):
    copy = tmp_path / "copy.onnx"
    copy.write_bytes(b"weights")
    option = f"--url={copy.as_uri()}"
    pinned = f"from cutout import fetch; fetch.SHA256 = '{hashlib.sha256(b'weights').hexdigest()}'; fetch.main()"

    refused = run_python(plugin, plugin / "bin/cutout-fetch-model", option)
    assert (refused.returncode, list((plugin / MODEL).parent.iterdir())) == (1, [])
    assert "SHA-256 isn't" in refused.stderr

    assert run_python(plugin, "-c", pinned, option).returncode == 0
    copy.unlink()
    assert run_python(plugin, "-c", pinned, option).returncode == 0
    assert (plugin / MODEL).read_bytes() == b"weights"


def test_real_model_cuts_a_person_and_a_product_beside_plain_pictures(plugin, tmp_path):
    fetched = run_python(plugin, plugin / "bin/cutout-fetch-model")
    assert fetched.returncode == 0, fetched.stderr
    # A point of the subject, and one of the background.
    points = {"astronaut": ((0.44, 0.25), (0.82, 0.3)), "cup": ((0.15, 0.75), (0.8, 0.3))}

    with serving(tmp_path, plugin) as server:
        ids = {
            name: upload(server, encoded(Image.open(ROOT / f"docs/images/recipes/{name}-original.webp")))
            for name in points
        }
        for shade in range(4):
            upload(server, stripes(f"#{shade}00"), RENDITIONS[:1])
        with ThreadPoolExecutor(24) as visitors:
            page = visitors.map(server.http.get, [f"/s/shop/a.jpg?w={width}" for width in range(20, 44)])
            assert [each.status_code for each in page] == [200] * 24
        for name, image_id in ids.items():
            assert [opacities(each, points[name]) for each in results(server, image_id)] == [
                pytest.approx([255, 0], abs=15)
            ] * 4
