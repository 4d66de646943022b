"""Makes each picture of the home page and the recipes from the URL that stands before it.

See scripts/recipe_pictures.
"""

import re
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from zipfile import ZipFile

import httpx
from PIL import Image, ImageDraw, ImageFont

DOCS = Path("docs")
URL_OR_PICTURE = re.compile(r"<http://localhost:3000(/s/[^>]+)>|!\[[^]]*\]\(images/([^)]+)\)")
# The photo that takes the place of sample.jpg, and the factor by which the picture is shown smaller.
PHOTOS = {
    "recipes/avatar.webp": ("astronaut.png", 1),
    "recipes/hidden.webp": ("astronaut.png", 0.5),
    "recipes/hero.webp": ("chelsea.png", 0.4),
    "recipes/card.jpg": ("rocket.jpg", 0.5),
    "recipes/product.jpg": ("cup.png", 0.26),
}
ORIGINALS = {
    "home/original.webp": "/s/photos/sample.jpg?w=600&fm=webp",
    "recipes/astronaut-original.webp": "/s/photos/astronaut.png?w=256&fm=webp",
    "recipes/cup-original.webp": "/s/photos/cup.png?w=300&fm=webp",
}


def cut_out_cup(coffee: Image.Image) -> Image.Image:
    """Returns the cup and its saucer on white, off the middle, as a studio photo might have them."""
    mask = Image.new("L", (coffee.width * 4, coffee.height * 4))
    for box in ((80, 66, 478, 386), (173, 19, 407, 208)):
        ImageDraw.Draw(mask).ellipse([edge * 4 for edge in box], fill=255)
    studio = Image.new("RGB", (1100, 730), "white")
    studio.paste(coffee, (0, 280), mask.reduce(4))
    return studio.resize((3300, 2190))


def draw_document(photo: Image.Image) -> Image.Image:
    page = Image.new("RGB", (600, 600), "#f4f1ea")
    draw = ImageDraw.Draw(page)
    draw.text((75, 55), "Living with a cat", "#222222", ImageFont.load_default(48))
    page.paste(photo, (75, 140))
    draw.multiline_text(
        (75, 470), "1. Food and water\n2. A place to sleep", "#222222", ImageFont.load_default(24), spacing=12
    )
    return page


def draw_logo() -> Image.Image:
    logo = Image.new("LA", (400, 160), (255, 0))
    draw = ImageDraw.Draw(logo)
    draw.rounded_rectangle((0, 0, 399, 159), 32, fill=(0, 110), outline="white", width=10)
    draw.text((200, 80), "LOGO", "white", ImageFont.load_default(110), anchor="mm")
    return logo


def fill_folder(photos: Path, wheel: Path) -> None:
    photos.mkdir()
    with ZipFile(wheel) as archive:
        for name in ("astronaut.png", "chelsea.png", "coffee.png", "rocket.jpg"):
            (photos / name).write_bytes(archive.read(f"skimage/data/{name}"))
    with Image.open(photos / "coffee.png") as coffee, Image.open(photos / "chelsea.png") as cat:
        cut_out_cup(coffee).save(photos / "cup.png")
        draw_document(cat).save(photos / "manual.pdf", quality=95)
    shutil.copy("samples/screenshot.png", photos)
    draw_logo().save(photos / "logo.png", optimize=True)
    for folder in ("samples", DOCS / "images/recipes"):
        shutil.copy(photos / "logo.png", folder)


@contextmanager
def standalone(folder: Path) -> Iterator[httpx.Client]:
    """Runs the service in `folder` with the recipes' settings, and yields a client for it."""
    (folder / "config.yaml").write_text(
        re.findall(r"```yaml\n(.*?)```", (DOCS / "recipes.md").read_text(), re.DOTALL)[0]
    )
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [str(Path(sys.executable).with_name("image-processor")), "standalone", "--port", str(port)]
    command += ["--source", "photos=./samples"]
    with (
        subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as service,  # noqa: S603 - our own program
        httpx.Client(
            base_url=f"http://localhost:{port}", headers={"Accept": "image/webp"}, timeout=60, trust_env=False
        ) as client,
    ):
        try:
            while service.poll() is None:
                with suppress(httpx.ConnectError):
                    client.get("/")
                    break
                time.sleep(0.2)
            yield client
        finally:
            service.terminate()


def pictures_of(page: str) -> Iterator[tuple[str, str]]:
    """Yields each picture's file name, and the URL that makes it."""
    latest = ""
    for url, name in URL_OR_PICTURE.findall((DOCS / page).read_text()):
        if url:
            latest = url
        elif name in PHOTOS:
            photo, factor = PHOTOS[name]
            yield name, f"{latest.replace('sample.jpg', photo)}&dpr={factor}"
        else:
            yield name, ORIGINALS.get(name, latest)


def main(folder: Path) -> None:
    for name in ("home", "recipes"):
        (DOCS / "images" / name).mkdir(exist_ok=True)
    photos = folder / "samples"
    fill_folder(photos, next(folder.glob("*.whl")))
    shutil.copy("samples/sample.jpg", photos)
    with standalone(folder) as client:
        for name, url in [*pictures_of("index.md"), *pictures_of("recipes.md")]:
            if "&s=" in url:  # A signature covers the file's name, so the photo takes the sample's name.
                with Image.open(photos / "coffee.png") as coffee:
                    coffee.save(photos / "sample.jpg", quality=95)
                client.get("/s/photos/sample.jpg?w=100&v=2")  # A new `v` makes the service read the file again.
            response = client.get(url)
            if response.is_error:
                sys.exit(f"{url}: {response.text}")
            (DOCS / "images" / name).write_bytes(response.content)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
