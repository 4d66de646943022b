"""Each built-in step is known wherever it must be. A failure says what to add, and where."""

import re
from pathlib import Path

import pytest

from common.domain.processings.processing import parse
from common.domain.steps import STEPS, Filter, Step, Trim, Watermark
from common.domain.steps.output import OUTPUT
from common.domain.steps.plugin import AbsentStep, PluginStep
from image_processor_client.django.unsigned import needing_signature
from tests.support.pictures import photo
from worker.imaging.steps.drawing import FUNCTIONS, carried_out

MANUAL = Path(__file__).parents[3] / "docs/reference/processing.md"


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
