"""A plugin's step is read, checked and bounded as a built-in one is, and programs that lack it lose nothing."""

import pickle
from io import BytesIO
from unittest.mock import patch

import pytest
from structlog.testing import capture_logs

from common.config.settings import load
from common.domain.images.rendition import ImageStatus
from common.domain.processings.cost import check_cost, render_seconds
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import STEPS
from common.errors import InvalidProcessing, WrongConfiguration
from common.formats import Format, Limits
from common.runtime.plugins import load_plugins
from image_processor_plugin import Choice, Integer, Step
from tests.support.api import links
from tests.support.api.gateway import running, slug
from tests.support.by_path.sources import CAT, OLD, made, shop, shown, signed
from tests.support.files import pictures
from tests.support.imaging.plugins import Border, Ghost, installed
from tests.support.worlds.world import World

BORDER = "border:2:ff0000:0.5:flat"


@pytest.fixture
def plugins():
    with installed("Border", "Ghost"):
        yield


@pytest.mark.parametrize(
    ("text", "canonical", "values"),
    [
        ("border:2", BORDER, (2, (255, 0, 0), 0.5, "flat")),
        (" Border : +07:#00FF80:-0.250:Centre", "border:7:00ff80:-0.25:centre", (7, (0, 255, 128), -0.25, "centre")),
    ],
)
def test_arguments_have_one_canonical_form(plugins, text, canonical, values):
    read = parse(text)

    assert read.canonical == canonical
    assert tuple(read.steps[0].values.values()) == values
    assert parse(canonical) == read == pickle.loads(pickle.dumps(read))  # noqa: S301


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("border", r"border: takes width, color \(optional\), .* as in border:2\."),
        ("ghost:1", "takes no argument"),
        ("border:5001", "width must be from 0 to 5000"),
        ("border:1.5", "width must be a whole number"),
        ("border:1:red", "color must be a colour"),
        ("border:1:000000:nan", "takes gloss from -1 to 1"),
        ("border:1:000000:0:round", "look must be one of flat, centre"),
    ],
)
def test_wrong_arguments_are_named(plugins, text, error):
    with pytest.raises(InvalidProcessing, match=error):
        parse(text)


def test_size_and_cost_are_checked_before_anything_is_drawn(plugins):
    with pytest.raises(InvalidProcessing, match="needs a width of 4 pixels"):
        check_size(parse("border:2"), Format.PNG, (3, 3), 1, Limits())
    with pytest.raises(InvalidProcessing, match="20100 × 20100"):
        check_size(
            parse("border:5000|border:5000"),
            Format.PNG,
            (100, 100),
            1,
            Limits(pixels=2 * 10**8, total_pixels=2 * 10**8),
        )
    with pytest.raises(InvalidProcessing, match=r"^border.* takes about"):
        check_cost(parse("border:2"), Format.JPEG, (3000, 3000), 1, 5)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        *(
            ({"name": name}, f"the name {name} is taken by the service")
            for name in ("blur", "format", "greyscale", "auto-rotate")
        ),
        ({"name": "ghost"}, "the name ghost is taken by tricks 1.0"),
        *(({"name": name}, "must be up to 32 of a-z") for name in ("My Step", "3d", "a" * 33, None)),
        ({"description": "two\nlines"}, "description must be one line"),
        ({"examples": "border:2"}, "examples must be a tuple"),
        ({"examples": ("border:-1",)}, "an example is wrong"),
        ({"examples": ("flip",)}, "must be the step border alone"),
        ({"arguments": (Integer("a", 0, 1, default=2),)}, "the default of a is wrong"),
        ({"arguments": (Integer("a", 0, 1, default=1), Integer("b", 0, 1))}, "must come last"),
        ({"arguments": (Integer("a", 0, 1),) * 2}, "a name of its own"),
        ({"arguments": (Choice("a", ("a:b",)),)}, "the words of a"),
        ({"draw": Step.draw}, "no method draw"),
        ({"milliseconds_per_picture": -1}, "milliseconds_per_picture must be"),
        ({"removes_background": True}, "every argument needs a default"),
    ],
)
def test_a_wrong_declaration_stops_the_start(change, error):
    with (
        patch.multiple(Border, **change),
        pytest.raises(WrongConfiguration, match=error) as raised,
        installed("Ghost", "Border"),
    ):
        pass

    assert raised.value.detail.startswith("plugin tricks 1.0: tests.support.imaging.plugins:Border: ")


def test_a_second_step_that_removes_backgrounds_stops_the_start():
    stops = pytest.raises(WrongConfiguration, match=r"only one step .* cutter of tricks")
    with patch.multiple(Ghost, removes_background=True), stops, installed("Cutter", "Ghost"):
        pass


@pytest.mark.parametrize(
    ("steps", "frames", "seconds"), [("cutter", 1, 2), ("cutter", 20, 40), ("cutter|trim", 1, 4), ("trim|cutter", 1, 2)]
)
def test_a_cost_for_each_picture_counts_whenever_the_step_draws(steps, frames, seconds):
    with installed("Cutter"):
        assert render_seconds(parse(steps), Format.GIF, (20, 20), frames) == pytest.approx(seconds, abs=0.1)


def test_a_plugin_keeps_the_name_of_any_new_built_in_step():
    with patch.dict(STEPS, border=STEPS["flip"]), installed("Border"):
        assert parse("border:2").canonical == BORDER


@pytest.mark.parametrize("name", ["redact", "second", "overlay", "dpi", "whiten"])
def test_a_plugin_keeps_a_name_that_the_service_took_later(name):
    with patch.multiple(Border, name=name, examples=(f"{name}:2",)), installed("Border"):
        assert parse(f"{name}:2").canonical == BORDER.replace("border", name)


@pytest.mark.parametrize(
    ("value", "error"), [("absent:Step", "can't be imported: .*'absent'"), ("json:loads", "must be a subclass")]
)
def test_a_wrong_entry_point_stops_the_start(value, error):
    with pytest.raises(WrongConfiguration, match=error), installed(value):
        pass


def test_settings_load_the_plugins_before_they_read_presets():
    with installed("Border"):
        del STEPS["border"]
        load_plugins.cache_clear()

        assert parse(load(presets={"framed": "border:2"}).presets["framed"]).canonical == BORDER


async def test_an_unsigned_url_has_only_the_allowed_steps_within_the_bounds(plugins):
    async with shop(unsigned=["border", "flip"], widths=[32]) as world:
        assert await shown(world, f"{CAT}?w=20&steps=border:2") == made(OLD, f"resize:32|{BORDER}|quality:80")
        for steps in ("ghost", "border:1|border:2", "border:1|flip", "border:1|effort:high", "border:900"):
            assert (await world.http.get(f"{CAT}?steps={steps}")).status_code == 403, steps
        assert (await world.http.get(signed(f"{CAT}?steps=ghost"))).status_code == 200


async def test_format_auto_keeps_added_transparency(plugins):
    async with shop() as world:
        pictures.photo(64, 48).save(file := BytesIO(), "WEBP")
        photo = world.origin.files["cat.jpg"] = file.getvalue()

        assert await shown(world, signed(f"{CAT}?steps=border:2&auto=format")) == made(
            photo, f"{BORDER}|format:jpeg|quality:80"
        )
        assert await shown(world, signed(f"{CAT}?steps=ghost&auto=format")) == made(photo, "ghost|format:png")


async def test_a_gateway_without_the_plugin_serves_what_is_stored():
    async with running() as world:
        with installed("Border"):
            image_id = await world.uploaded(processing="border:2")
        waiting = await world.get("/api/v1/images/{}", image_id, Accept="image/*")
        await world.complete(image_id)

        assert waiting.status_code < 422
        assert (await world.get("/api/v1/images/{}/content", image_id)).status_code == 200
        assert (await world.http.get(links.signed(image_id, BORDER))).status_code == 200
        unmade = await world.http.get(links.signed(image_id, "border:3"))
        assert slug(unmade) == (422, "invalid-processing")
        assert "border:3: unknown step" in unmade.text


async def test_a_worker_without_the_plugin_postpones_the_job(tmp_path):
    world = World(tmp_path)
    with installed("Border"):
        image = await world.submit(world.upload_of(b"a picture", processing=parse("border:2")))

    with capture_logs() as logs:
        assert (await world.process(image)).status is ImageStatus.QUEUED

    assert any("lacks a plugin" in str(line) and BORDER in str(line) for line in logs)
