"""Draws a scenario as an SVG: the load and the workers above, and each picture's wait below."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from bench.autoscale.scenarios import Scenario
from bench.autoscale.verdict import MAX_WAIT_SECONDS, Record
from bench.ratio_chart import INK, LOSS, WIDTH, WIN, svg, text

LEFT = 40
RIGHT = WIDTH - 20
HEIGHT = 400


@dataclass(frozen=True)
class Panel:
    """One plot of the chart.

    `top` and `bottom` are pixels. `seconds` and `max_value` are the ends of the axes.
    """

    top: int
    bottom: int
    seconds: int
    max_value: float

    def x(self, second: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * min(1, second / self.seconds), 1)

    def y(self, value: float) -> float:
        return round(self.bottom - (self.bottom - self.top) * value / self.max_value, 1)

    def grid(self, title: str, step: int) -> list[str]:
        parts = [text(LEFT, self.top - 12, title, "start")]
        for value in range(0, int(self.max_value) + 1, step):
            parts.append(f'<path d="M{LEFT} {self.y(value)}H{RIGHT}" stroke="#ddd"/>')
            parts.append(text(LEFT - 8, self.y(value) + 4, str(value), "end"))
        return parts

    def line(self, points: Iterable[tuple[float, float]], colour: str) -> str:
        pixels = " ".join(f"{self.x(second):g},{self.y(value):g}" for second, value in points)
        return f'<polyline points="{pixels}" fill="none" stroke="{colour}" stroke-width="2"/>'


def chart(scenario: Scenario, record: Record) -> str:
    """Returns the SVG of a scenario whose requests come evenly.

    Unserved requests are orange.
    """
    moments = sorted([*scenario.paths, *scenario.uploads])
    lines: dict[tuple[str, str], list[tuple[float, float]]] = {
        ("needed for the load", INK): [
            (now, scenario.render_seconds / (later - now)) for now, later in pairwise(moments)
        ],
        ("wanted by the gauge", LOSS): [
            (each.second, each.wanted) for each in record.samples if each.wanted is not None
        ],
        ("ready", WIN): [(each.second, each.ready) for each in record.samples],
    }
    workers = Panel(
        34, 220, scenario.seconds, math.ceil(max(value for points in lines.values() for _, value in points))
    )
    waits = Panel(270, HEIGHT - 30, scenario.seconds, max(MAX_WAIT_SECONDS, record.longest_wait()))
    parts = workers.grid("Workers", 1)
    parts += waits.grid(
        f"Each picture's wait in seconds, including its render of {scenario.render_seconds}", int(waits.max_value / 3)
    )
    for number, ((label, colour), points) in enumerate(lines.items()):
        x = RIGHT - 380 + 160 * number
        parts += [workers.line(points, colour), f'<path d="M{x} 18h18" stroke="{colour}" stroke-width="2"/>']
        parts.append(text(x + 24, 22, label, "start"))
    for each in record.outcomes:
        colour = WIN if each.is_served else LOSS
        parts.append(f'<circle cx="{waits.x(each.began)}" cy="{waits.y(each.wait_seconds)}" r="1.5" fill="{colour}"/>')
    parts += [
        text(waits.x(second), HEIGHT - 10, f"{second // 60} min", "middle")
        for second in range(0, scenario.seconds + 1, 60)
    ]
    return svg(HEIGHT, parts)
