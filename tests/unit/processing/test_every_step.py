"""Each built-in step is known wherever it must be. A failure says what to add, and where."""

import re
from pathlib import Path

import pytest
from PIL import Image, ImageChops

from common.domain.processings.processing import parse
from common.domain.steps import STEPS, Filter, Step, Trim, Watermark
from common.domain.steps.output import OUTPUT
from common.domain.steps.plugin import AbsentStep, PluginStep
from common.domain.steps.tracing import Move
from image_processor_client.django.unsigned import needing_signature
from tests.support.files.pictures import photo
from worker.imaging.steps.drawing import FUNCTIONS, carried_out

ROOT = Path(__file__).parents[3]
MANUAL = ROOT / "docs/reference/processing.md"
CLIENTS_LISTS = ("client/image_processor_client/steps.py", "client/js/steps.js")
# A blur or a mosaic spreads a mark, which shifts its middle by less than this share of a side.
SPREAD = 0.1


def subclasses_of(base):
    for each in base.__subclasses__():
        if each.__module__.startswith("common.domain.steps.") and not issubclass(each, PluginStep):
            yield each
            yield from subclasses_of(each)


def test_every_class_and_every_function_belongs_to_a_listed_step():
    declared = {each.name for each in subclasses_of(Step) if hasattr(each, "name")} - {AbsentStep.name}

    unlisted = (declared | FUNCTIONS.keys()) - STEPS.keys()

    assert not unlisted, f"Name the class of {unlisted} in STEPS, in common/domain/steps/__init__.py."


@pytest.mark.parametrize("name", STEPS)
def test_a_step_is_described(name):
    step = STEPS[name]
    needed = ["description", "examples", *(["takes"] if issubclass(step, Filter) else [])]

    missing = [each for each in needed if not hasattr(step, each)]

    assert not missing, f"The class {step.__name__} needs {missing}."
    # These two need more than one picture's pixels, and have tests of their own.
    assert step.examples or step in (Trim, Watermark), f"The class {step.__name__} needs an example."


@pytest.mark.parametrize("name", [name for name in STEPS if name != Trim.name])
def test_a_step_has_a_function(name):
    assert name in FUNCTIONS, f"Add a function {name} with @_is_a_step to worker/imaging/steps/drawing.py."


@pytest.mark.parametrize("name", [*STEPS, *OUTPUT])
def test_the_django_client_knows_a_step(name):
    assert needing_signature({"steps": f"swirl|{name}:1"}), (
        f"Add {name} to BUILT_IN_STEP in client/image_processor_client/django/unsigned.py."
    )


@pytest.mark.parametrize("name", STEPS)
def test_the_manual_has_a_row_and_a_picture_of_a_step(name):
    text = MANUAL.read_text()

    row = re.search(rf"^\| (`[^|]*)?`{name}\b", text, re.MULTILINE)
    picture = re.search(rf"!\[{name}\b[^]]*\]\((\.\./images/steps/[^)]+)\)", text)

    assert row, f"Add a row for `{name}` to a table of steps in docs/reference/processing.md."
    assert picture, f"Add ![{name}…](../images/steps/{name}.webp) to the pictures in docs/reference/processing.md."
    assert (MANUAL.parent / picture[1]).exists(), f"Run scripts/step_pictures, which makes {picture[1]}."


@pytest.mark.parametrize(
    "example", [example for step in STEPS.values() if step.changes_only_colours for example in step.examples]
)
def test_a_step_that_changes_only_colours_may_come_before_or_after_a_crop(example):
    picture = photo(120, 90)

    before = carried_out(parse(f"{example}|crop:40x30+51+23"), picture, picture.size)
    after = carried_out(parse(f"crop:40x30+51+23|{example}"), picture, picture.size)

    assert before == after, f"{example} depends on other pixels. Remove changes_only_colours from its class."


def middle_of(box, size):
    """Returns the middle of a box, as shares of the picture's width and height."""
    return [float(start + end) / 2 / side for (start, end), side in zip(box, size, strict=True)]


@pytest.mark.parametrize("example", [step.examples[0] for step in STEPS.values() if step.examples])
def test_a_step_that_moves_pixels_is_followed(example):
    blank = Image.new("RGB", (160, 120), "black")
    marked = blank.copy()
    marked.paste((230, 160, 90), (48, 32, 64, 48))
    mark = [(48, 64), (32, 48)]
    processing = parse(example)

    without_mark = carried_out(processing, blank, blank.size).convert("RGB")
    with_mark = carried_out(processing, marked, marked.size).convert("RGB")

    difference = ImageChops.difference(without_mark, with_mark).getbbox()
    assert difference, f"{example} leaves nothing of an orange mark on black. Put a milder one first in `examples`."
    left, top, right, bottom = difference
    found = middle_of([(left, right), (top, bottom)], with_mark.size)
    step = processing.steps[0]
    followed = Move(step, blank.size, with_mark.size).forward(mark)
    assert found == pytest.approx(middle_of(followed, with_mark.size), abs=SPREAD), (
        f"{example} moves pixels. Add a case for it to Move, in common/domain/steps/tracing.py."
    )
    if found != pytest.approx(middle_of(mark, blank.size), abs=SPREAD):
        for file in CLIENTS_LISTS:
            moving = re.search(r"[a-z|]*\|rotate\|[a-z|]*", (ROOT / file).read_text())[0].split("|")
            assert step.name in moving, f"{example} moves the focus. Add its name beside rotate in {file}."
