"""Makes each picture that the reference of steps shows.

Its alternative text is its processing, with spaces between the steps.
"""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import UUID

from PIL import Image, ImageChops, ImageDraw

from bench.rendering import render_file
from common.domain.processings.processing import parse
from common.formats import Limits

PAGE = Path("docs/reference/processing.md")
PICTURE = re.compile(r"!\[([^]]+)\]\((\.\./images/steps/[^)]+)\)")


def draw_mark(path: Path) -> None:
    """A white copyright sign on a transparent ground."""
    mark = Image.new("LA", (400, 400))
    draw = ImageDraw.Draw(mark)
    draw.ellipse((5, 5, 395, 395), outline="white", width=40)
    draw.arc((100, 100, 300, 300), 40, 320, fill="white", width=45)
    mark.save(path)


def draw_page(path: Path) -> None:
    """Lines of text in a shadow."""
    page = Image.new("RGB", (150, 100), "#e8e0cc")
    ImageDraw.Draw(page).text(
        (12, 10), "Invoice for repairs\n\nFront bumper   640.00\nHeadlight   385.50\nLabour   522.00", "black"
    )
    light = Image.linear_gradient("L").rotate(-90).resize(page.size).point(lambda level: 100 + level * 0.6)
    ImageChops.multiply(page, light.convert("RGB")).save(path)


def main() -> None:
    limits = Limits()
    with TemporaryDirectory() as folder:
        sample, framed, mark = (Path(folder, name) for name in ("sample", "framed", "mark.png"))
        render_file(Path("samples/sample.jpg"), sample, "resize:150|format:png", limits)
        render_file(sample, framed, "pad:170x120|background:336699", limits)
        draw_mark(mark)
        scan = Path(folder, "scan.png")
        render_file(sample, scan, "dpi:150", limits)
        page = Path(folder, "page.png")
        draw_page(page)
        originals = {"trim": framed, "dpi:100": scan, "whiten": page}
        for text, name in PICTURE.findall(PAGE.read_text()):
            target = PAGE.parent / name
            target.parent.mkdir(exist_ok=True)
            steps = text.replace("ID", str(UUID(int=0))).split()
            requested = parse("|".join(dict.fromkeys([*steps, f"format:{target.suffix[1:]}"])))
            render_file(originals.get(text, sample), target, requested.canonical, limits, [mark] * len(requested.marks))


if __name__ == "__main__":
    main()
