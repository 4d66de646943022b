"""`recolor` gives the colours that a browser's filters give."""

from base64 import b64encode
from io import BytesIO
from itertools import product

import numpy as np
from PIL import Image

from common.domain.processings.processing import parse
from worker.imaging.steps.drawing import carried_out

FILTERS = {
    "sepia": "sepia(1)",
    "sepia:35": "sepia(35%)",
    "invert": "invert(1)",
    "hue:90": "hue-rotate(90deg)",
    "hue:-147.5": "hue-rotate(-147.5deg)",
}
SIDE = 64


def test_recolor_matches_css(browser):
    colours = Image.fromarray(np.array([*product(range(0, 256, 17), repeat=3)], np.uint8).reshape(SIDE, SIDE, 3))
    colours.save(file := BytesIO(), "PNG")
    source = f"data:image/png;base64,{b64encode(file.getvalue()).decode()}"
    pictures = "".join(f'<img src="{source}" style="display: block; filter: {css}">' for css in FILTERS.values())
    with browser.new_page() as page:
        page.set_content(f'<body style="margin: 0">{pictures}')
        shown = np.asarray(Image.open(BytesIO(page.screenshot())).convert("RGB"), int)

    for row, effect in enumerate(FILTERS):
        ours = np.asarray(carried_out(parse(f"recolor:{effect}"), colours, colours.size))
        assert np.abs(shown[row * SIDE : (row + 1) * SIDE, :SIDE] - ours).max() <= 1, effect
