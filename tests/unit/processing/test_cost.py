"""What takes too long is refused at the upload.

What people ask for is not, up to the largest pictures that are taken.
"""

from uuid import UUID

import pytest

from common.domain.processings import cost
from common.domain.processings.cost import check_cost
from common.domain.processings.processing import DEFAULT, parse
from common.errors import InvalidProcessing
from common.formats import Format, Size

RENDER_SECONDS = 30
ALL_PIXELS = (8660, 5773)
ALL_FRAMES = (816, 816)


@pytest.fixture(autouse=True)
def with_simd(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cost, "HAS_SIMD", True)


@pytest.mark.parametrize(
    ("given", "size", "frames", "text"),
    [
        (Format.JPEG, ALL_PIXELS, 1, DEFAULT),
        (Format.JPEG, ALL_PIXELS, 1, "sharpen|blur:2|rotate:90|format:png"),
        (Format.JPEG, ALL_PIXELS, 1, "resize:x5000|format:webp"),
        (Format.PNG, (5000, 5000), 1, "sharpen|format:avif"),
        (Format.JPEG, ALL_PIXELS, 1, "|".join(["sharpen"] * 8)),
        (Format.PNG, (4000, 3000), 1, "|".join(["sharpen"] * 20)),
        *(
            (given, ALL_FRAMES, 300, text)
            for given in (Format.GIF, Format.PNG, Format.WEBP)
            for text in (
                DEFAULT,
                "resize:800|sharpen",
                "resize:800|blur:2|sharpen",
                "resize:400x400:fill|blur:50|format:webp",
            )
        ),
        (Format.GIF, ALL_FRAMES, 300, "|".join(["blur:100"] * 19 + ["format:jpeg"])),
    ],
)
def test_common_requests_are_within_the_cost_limit(given: Format, size: Size, frames: int, text: str) -> None:
    check_cost(parse(text), given, size, frames, RENDER_SECONDS)


@pytest.mark.parametrize(
    ("given", "size", "frames", "text", "said"),
    [
        (
            Format.PNG,
            ALL_FRAMES,
            300,
            "|".join(["blur:100"] * 19),
            r"^blur:100: takes about 58 seconds .* limit is 30\..* frames",
        ),
        (Format.GIF, ALL_FRAMES, 300, "resize:800|" + "|".join(["sharpen"] * 5), r"^sharpen:1: takes about 24 seconds"),
        (Format.GIF, (15, 16383), 10, "resize:16383x2:stretch", r"^resize:16383x2:stretch: takes about 85 seconds"),
    ],
)
def test_what_takes_too_long_is_refused_by_step(given: Format, size: Size, frames: int, text: str, said: str) -> None:
    with pytest.raises(InvalidProcessing, match=said):
        check_cost(parse(text), given, size, frames, RENDER_SECONDS)


@pytest.mark.parametrize(
    ("given", "size", "frames", "text"),
    [
        (Format.JPEG, ALL_PIXELS, 1, DEFAULT),
        (Format.JPEG, ALL_PIXELS, 1, "sharpen|blur:2|rotate:90|format:png"),
        (Format.JPEG, ALL_PIXELS, 1, "resize:x5000|format:webp"),
        (Format.GIF, ALL_FRAMES, 300, DEFAULT),
        (Format.GIF, (640, 640), 300, "resize:480|sharpen"),
        (Format.WEBP, (640, 640), 300, "resize:480|blur:2|sharpen"),
    ],
)
def test_stock_pillow_is_enough_for_what_people_ask_for(
    given: Format, size: Size, frames: int, text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cost, "HAS_SIMD", False)
    check_cost(parse(text), given, size, frames, RENDER_SECONDS)


def test_what_takes_too_long_with_stock_pillow_is_refused_there(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cost, "HAS_SIMD", False)
    with pytest.raises(InvalidProcessing, match=r"^sharpen:1: takes about 4\d seconds"):
        check_cost(parse("|".join(["sharpen"] * 8)), Format.JPEG, ALL_PIXELS, 1, RENDER_SECONDS)


def test_the_operators_limit_counts() -> None:
    many = parse("|".join(["blur:100"] * 19))
    check_cost(many, Format.PNG, ALL_FRAMES, 300, 120)
    with pytest.raises(InvalidProcessing, match=r"^format:png: .* the limit is 2\. .* smaller first\.$"):
        check_cost(parse("format:png"), Format.JPEG, ALL_PIXELS, 1, 2)


@pytest.mark.parametrize(
    ("given", "frames", "seconds"),
    [(Format.AVIF, 1, 2), (Format.PNG, 1, 0.2), (Format.WEBP, 300, 30), (Format.GIF, 300, 20)],
)
def test_high_effort_counts_and_is_named(given, frames, seconds):
    check_cost(parse("flip"), given, ALL_FRAMES, frames, seconds)
    with pytest.raises(InvalidProcessing, match=r"^effort:high: takes about"):
        check_cost(parse("flip|effort:high"), given, ALL_FRAMES, frames, seconds)


@pytest.mark.parametrize("given", [Format.JPEG, Format.WEBP, Format.AVIF])
def test_high_effort_leaves_a_lossy_still_picture_most_of_its_time(given):
    for side in range(100, 5001, 100):
        check_cost(parse("effort:high"), given, (side, side), 1, RENDER_SECONDS / 3)


def test_the_first_frame_counts_as_a_still_picture():
    for estimate in (cost.render_seconds, cost.result_bytes):
        assert estimate(parse("flip|frame:1"), Format.GIF, ALL_FRAMES, 300) == estimate(
            parse("flip"), Format.GIF, ALL_FRAMES, 1
        )


@pytest.mark.parametrize(("given", "size", "frames"), [(Format.AVIF, (5000, 5000), 1), (Format.WEBP, ALL_FRAMES, 70)])
def test_the_search_for_a_quality_counts_in_lossy_formats(given, size, frames):
    check_cost(parse("flip"), given, size, frames, RENDER_SECONDS)
    check_cost(parse("flip|max-bytes:900"), Format.PNG, size, frames, RENDER_SECONDS)
    with pytest.raises(InvalidProcessing, match=r"^max-bytes:900: takes about"):
        check_cost(parse("flip|max-bytes:900"), given, size, frames, RENDER_SECONDS)


def test_a_mark_counts_once_for_all_steps_and_frames():
    sizes = {UUID(int=number): ALL_PIXELS for number in range(2)}
    one, other = (f"watermark:{mark_id}" for mark_id in sizes)
    check_cost(parse("|".join([one] * 16)), Format.GIF, (100, 100), 100, 4, sizes)
    with pytest.raises(InvalidProcessing, match=r"^watermark:.*: takes about [23] seconds of the 5 .* smaller mark"):
        check_cost(parse(f"{one}|{other}"), Format.GIF, (100, 100), 10, 4, sizes)


def test_each_step_that_shrinks_a_large_mark_counts():
    mark_id = UUID(int=1)
    steps = parse(f"watermark:{mark_id}:top:1|resize:100" + f"|watermark:{mark_id}" * 15)
    check_cost(steps, Format.JPEG, ALL_PIXELS, 1, 8, {mark_id: (100, 100)})
    with pytest.raises(InvalidProcessing, match=r"^watermark:"):
        check_cost(steps, Format.JPEG, ALL_PIXELS, 1, 8, {mark_id: ALL_PIXELS})
