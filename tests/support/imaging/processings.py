"""Random processings that fit a picture, for property tests."""

from common.domain.processings.processing import parse

POSITIONS = ("center", "top", "right", "bottom-left", "0.1x0.9", "0.4x0.6", "0.97x0.02")


def sizing_step(random, size, most):
    """A resize, crop, pad or margin.

    Many of them keep a side or the whole size.
    """
    width, height = (random.choice((side, side * 2, max(1, side // 2), random.randint(1, most))) for side in size)
    width, height = min(width, 16_384), min(height, 16_384)
    part = min(width, size[0], 16_384), min(height, size[1], 16_384)
    down = random.choice(("", ":down"))
    position = random.choice(POSITIONS)
    return random.choice(
        (
            f"resize:{width}{down}",
            f"resize:x{height}{down}",
            f"resize:{width}x{height}{down}",
            f"resize:{width}x{height}:stretch{down}",
            f"resize:{width}x{height}:fill:{position}{down}",
            f"crop:{part[0]}x{part[1]}+{random.randint(0, size[0] - part[0])}+{random.randint(0, size[1] - part[1])}",
            f"pad:{max(width, size[0])}x{max(height, size[1])}:{position}" if max(size) <= 16_384 else "margin:0",
            "margin:"
            + ":".join(str(random.choice((0, 0, 3, random.randint(0, most)))) for _ in range(random.randint(1, 4))),
        )
    )


def random_steps(random, size, most, others=()):
    """One to four steps as text.

    `most`: about the largest length in them. `others`: steps to mix in.
    """
    steps = []
    for _ in range(random.randint(1, 4)):
        steps.append(random.choice(others) if others and random.random() < 0.5 else sizing_step(random, size, most))
        size = parse(steps[-1]).steps[0].size_after(size)
    return "|".join(steps)


def final_size(processing, size):
    return [size, *(after for _, after in processing.sizes(size))][-1]
