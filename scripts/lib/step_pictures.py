"""Makes each picture that the reference of steps shows.

Its alternative text is its processing, with spaces between the steps.
"""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import UUID

from PIL import Image, ImageDraw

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


def main() -> None:
    limits = Limits()
    with TemporaryDirectory() as folder:
        sample, framed, mark = (Path(folder, name) for name in ("sample", "framed", "mark.png"))
        render_file(Path("samples/sample.jpg"), sample, "resize:150|format:png", limits)
        render_file(sample, framed, "pad:170x120|background:336699", limits)
        draw_mark(mark)
        scan = Path(folder, "scan.png")
        render_file(sample, scan, "dpi:150", limits)
        originals = {"trim": framed, "dpi:100": scan}
        for text, name in PICTURE.findall(PAGE.read_text()):
            target = PAGE.parent / name
            target.parent.mkdir(exist_ok=True)
            steps = text.replace("ID", str(UUID(int=0))).split()
            requested = parse("|".join(dict.fromkeys([*steps, f"format:{target.suffix[1:]}"])))
            render_file(originals.get(text, sample), target, requested.canonical, limits, [mark] * len(requested.marks))


if __name__ == "__main__":
    main()
