"""Draws ratios as an SVG: bars to the left of 1 are wins, and bars to the right are losses."""

import math
from html import escape

WIDTH = 760
TOP = 58
LINE = 19
LABELS_END = 290
MIDDLE = 570
PIXELS_PER_DOUBLING = 80
TICKS = {1 / 8: "⅛", 1 / 4: "¼", 1 / 2: "½", 1: "1", 2: "2", 4: "4"}
WIN = "#2b7bba"
LOSS = "#e08214"
INK = "#222"


def ratio_chart(title: str, bars: dict[str, float], dots: dict[str, float]) -> str:
    """Returns a line for each of `bars`, the lowest first.

    `dots` may have a second ratio for the same labels.
    """
    bottom = TOP + LINE * len(bars)
    parts = [text(WIDTH / 2, 22, title, "middle")]
    for ratio, label in TICKS.items():
        parts.append(f'<path d="M{_x(ratio)} {TOP - 4}V{bottom}" stroke="{INK if ratio == 1 else "#ddd"}"/>')
        parts.append(text(_x(ratio), TOP - 10, f"{label} ×", "middle"))
    for number, (label, ratio) in enumerate(sorted(bars.items(), key=lambda bar: bar[1])):
        y = TOP + LINE * number + LINE // 2
        parts.append(text(LABELS_END - 38, y + 4, label, "end") + text(LABELS_END, y + 4, f"{ratio:.2f}", "end"))
        parts.append(f'<path d="M{MIDDLE} {y}H{_x(ratio)}" stroke="{WIN if ratio < 1 else LOSS}" stroke-width="13"/>')
        if label in dots:
            parts.append(f'<circle cx="{_x(dots[label])}" cy="{y}" r="3.5" fill="{INK}" stroke="#fff"/>')
    return svg(bottom + 10, parts)


def svg(height: int, parts: list[str]) -> str:
    """Returns a white picture with these elements."""
    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="Arial, sans-serif" font-size="12" fill="{INK}">'
    )
    return "\n".join([head, '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


def _x(ratio: float) -> int:
    """The scale is logarithmic, so that half and twice are equally far from 1."""
    return round(MIDDLE + PIXELS_PER_DOUBLING * math.log2(min(max(ratio, 0.1), 5)))


def text(x: float, y: float, label: str, anchor: str) -> str:
    return f'<text x="{x:g}" y="{y:g}" text-anchor="{anchor}">{escape(label)}</text>'
