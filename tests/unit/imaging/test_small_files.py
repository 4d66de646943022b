"""PNG, GIF and animated WebP: few bytes, and still the right pixels and times."""

import cProfile
import io
import random
from pathlib import Path

import numpy as np
import pytest
from PIL import Image, ImageSequence

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.formats import Format, Limits
from tests.support.files.pictures import photo, png
from tests.support.imaging.rendering import image, render
from worker.imaging.decoding import decode
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode

MODES = ("L", "LA", "RGB", "RGBA")


def _reported(name):
    return (Path(__file__).parents[2] / "data" / "reported" / name).read_bytes()


def _written(kind, pictures, effort=Effort.NORMAL, duration_ms=50):
    frames = (Frame(image=picture, duration_ms=duration_ms) for picture in pictures)
    return encode(frames, kind, EncoderOptions(quality=85, frame_count=len(pictures), effort=effort))


def _pixels(picture):
    pixels = np.asarray(picture.convert("RGBA"), np.int16)
    return pixels * (pixels[..., 3:] > 0)


def _frames(content):
    return [frame.convert("RGBA") for frame in ImageSequence.Iterator(Image.open(io.BytesIO(content)))]


def _round_in_a_browser_ms(content):
    return sum(time if (time := frame.info["duration"]) > 10 else 100 for frame in _frames(content))


@pytest.mark.slow
@pytest.mark.parametrize(("steps", "error"), [("", 1), ("|format:webp", 4), ("|format:png", 0.1), ("|pad:640x480", 1)])
def test_what_stands_still_in_a_screen_recording_is_written_once(tmp_path, steps, error):
    upload = _reported("screen-recording.gif")

    _, content = render(tmp_path, upload, f"resize:640:down{steps}")

    assert len(content) <= 3 * len(upload)
    given = _frames(upload)
    made = _frames(content)
    assert len(made) == len(given)
    last = image(tmp_path, png(given[-1].convert("RGB")), f"resize:640{steps if 'pad' in steps else ''}")
    assert abs(_pixels(made[-1]) - _pixels(last)).mean() < error


def _scribbles(chance, mode, alphas):
    """Frames in which rectangles and dots come, change and go."""
    size = chance.randint(1, 50), chance.randint(1, 40)
    picture = Image.new("RGBA", size, (9, 9, 9, chance.choice(alphas)))
    for _ in range(7):
        for _ in range(chance.randrange(4)):
            x, y = chance.randrange(size[0]), chance.randrange(size[1])
            side = chance.choice((1, 4, 30))
            picture.paste((*chance.randbytes(3), chance.choice(alphas)), (x, y, x + side, y + side))
        yield picture.convert(mode)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("kind", [Format.GIF, Format.PNG, Format.WEBP])
def test_changes_add_up_to_the_frames(kind, mode):
    for seed in range(8):
        chance = random.Random(seed)
        given = [*_scribbles(chance, mode, (0, 255) if kind is Format.GIF else (0, 99, 255, 255))]

        content = _written(kind, given, chance.choice([*Effort]))

        by_pillow = [(frame, frame.info["duration"]) for frame in _frames(content)]
        by_us = [(frame.image, frame.duration_ms) for frame in decode(content, Processing(), Limits())[1]]
        # Pillow takes a GIF with all levels of gray for one without transparency.
        for read in [by_us] if (kind, mode) == (Format.GIF, "LA") else [by_us, by_pillow]:
            errors = abs(
                np.array([_pixels(one) for one, time in read for _ in range(int(time) // 50)]) - [*map(_pixels, given)]
            )
            assert not errors[..., 3].any(), seed
            assert errors.mean() <= (2 if kind is Format.WEBP else 0), seed


@pytest.mark.parametrize("effort", Effort)
def test_a_gif_stays_exact_when_its_frames_have_more_colours_than_one_palette(effort):
    chance = random.Random(1)
    given = [
        Image.frombytes("RGB", (16, 16), (chance.randbytes(3 * colours) * 256)[:768])
        for colours in (3, 100, 200, 256, 255, 9)
    ]

    assert np.array_equal([*map(_pixels, _frames(_written(Format.GIF, given, effort)))], [*map(_pixels, given)])


@pytest.mark.parametrize("kind", [Format.GIF, Format.PNG])
def test_colours_that_collide_in_a_hash_table_stay_exact_and_take_little_more_work(kind):
    def calls(numbers):
        given = Image.frombytes(
            "RGB", (64, 64), b"".join(n.to_bytes(3, "little") for n in random.Random(1).choices(numbers, k=4096))
        )
        with cProfile.Profile() as profile:
            content = _written(kind, [given])
        assert _frames(content)[0].convert("RGB").tobytes() == given.tobytes()
        return sum(entry.callcount for entry in profile.getstats())

    # Every odd number from 60,001 to 92,767 is the difference of two of these.
    colliding = [*range(0, 256, 2), *range(60_255, 93_000, 256)]
    plain = range(256)
    calls(plain)  # imports what is needed

    assert calls(colliding) < 2 * calls(plain)


@pytest.mark.parametrize(("levels", "has_hole"), [(3, True), (256, False)])
def test_a_level_that_no_changed_pixel_has_is_the_hole_of_a_gray_gif(levels, has_hole):
    first = Image.frombytes("L", (64, 64), random.Random(1).randbytes(4096))
    second = first.copy()
    for level in range(levels):
        place = divmod(level * 4095 // (levels - 1), 64)
        first.putpixel(place, 255 - level)
        second.putpixel(place, level)

    content = _written(Format.GIF, [first, second])

    assert _frames(content)[1].convert("L").tobytes() == second.tobytes()
    assert (len(content) < 1.2 * len(_written(Format.GIF, [first]))) is has_hole


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Format.GIF, Format.WEBP])
def test_a_slow_fade_arrives(kind):
    given = [photo(48, 32).point(lambda level, step=step: level // 2 + step) for step in range(30)]

    *earlier, last = _frames(_written(kind, given))

    assert len(earlier) == 29
    assert abs((_pixels(last) - _pixels(given[-1])).mean()) < 3


@pytest.mark.parametrize("kind", ["webp", "gif", "png"])
def test_frames_without_a_delay_take_as_long_in_a_browser_as_before(tmp_path, kind):
    assert _round_in_a_browser_ms(render(tmp_path, _reported("pauses-without-delays.gif"), f"format:{kind}")[1]) == 1100


@pytest.mark.parametrize(("duration_ms", "round_ms"), [(5, 400), (10, 400), (11, 44), (10_000_000, 40_000_000)])
def test_equal_frames_of_a_webp_take_as_long_as_they_would_one_by_one(duration_ms, round_ms):
    given = [photo(8, 8, seed) for seed in (1, 1, 1, 2)]

    assert _round_in_a_browser_ms(_written(Format.WEBP, given, duration_ms=duration_ms)) == round_ms


@pytest.mark.parametrize("effort", Effort)
def test_the_white_of_a_page_stays_white_in_a_gif(tmp_path, effort):
    upload = _reported("page-on-white.png")

    made, right = (
        _pixels(image(tmp_path, upload, f"resize:400|effort:{effort}|format:{kind}")) for kind in ("gif", "png")
    )

    assert (made[(right == 255).all(axis=2)] == 255).all()
    assert (made[:15] == right[:15]).all()  # the blue bar


@pytest.mark.parametrize("effort", Effort)
def test_flat_colours_beside_a_photo_stay_exact_in_every_frame_of_a_gif(effort):
    given = [photo(120, 90, seed) for seed in range(3)]
    for number, picture in enumerate(given):
        for left, colour in enumerate([(255, 255, 255), (254, 254, 253 - number), (1, 2, 3), (200, 33, 7)]):
            picture.paste(colour, (30 * left, 0, 30 * left + 30, 20))

    for made, picture in zip(_frames(_written(Format.GIF, given, effort)), given, strict=True):
        assert (_pixels(made)[:20] == _pixels(picture)[:20]).all()


@pytest.mark.parametrize(("effort", "most"), [("normal", 1.1), ("high", 1)])
def test_a_png_with_a_palette_keeps_its_size(tmp_path, effort, most):
    upload = _reported("page-with-palette.png")

    _, content = render(tmp_path, upload, f"resize:1600:down|effort:{effort}")

    assert len(content) <= most * len(upload)
    assert _frames(content)[0].tobytes() == _frames(upload)[0].tobytes()


@pytest.mark.parametrize(
    ("mode", "colours", "bits"),
    [("L", 2, 1), ("L", 16, 4), ("LA", 3, 8), ("RGB", 5, 4), ("RGB", 256, 8), ("RGBA", 200, 8)],
)
def test_few_colours_take_few_bits_in_a_png(mode, colours, bits):
    chance = random.Random(1)
    palette = [chance.randbytes(len(mode)) for _ in range(colours)]
    given = Image.frombytes(mode, (201, 150), b"".join(chance.choices(palette, k=201 * 150)))

    content = _written(Format.PNG, [given], Effort.HIGH)

    assert content[24] == bits
    assert len(content) < 201 * 150 * bits / 8 + 400 + 4 * colours
    assert (_pixels(_frames(content)[0]) == _pixels(given)).all()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("at_once", [0, 1_000_000])
def test_a_png_is_exact_across_its_strips(mode, at_once, monkeypatch):
    monkeypatch.setattr("worker.imaging.encoding.palette._STRIP_PIXELS", 2000)
    monkeypatch.setattr("worker.imaging.encoding.png._MAX_PIXELS_AT_ONCE", at_once)
    for given in (photo(97, 61), _frames(_reported("page-on-white.png"))[0].crop((0, 0, 200, 200))):
        assert (_pixels(_frames(_written(Format.PNG, [given.convert(mode)]))[0]) == _pixels(given.convert(mode))).all()
