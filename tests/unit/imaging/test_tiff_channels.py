"""TIFFs in gray, RGB and CMYK with further channels: transparency, and saved selections."""

import io
import zlib

import numpy as np
import pytest
from PIL import Image, ImageChops

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits, tiff
from common.formats.check_upload import read_header
from tests.support.files.pictures import saved, swapped_profile, tiff_file
from tests.support.imaging.rendering import image, refusal

WIDTH = 21
HEIGHT = 37
NOISE = np.random.default_rng(1).integers(0, 256, (HEIGHT, WIDTH, 8), np.uint8)
ALPHA = np.resize(np.array([255, 0, 128, 200], np.uint8), (HEIGHT, WIDTH))


def packed(rows, compression):
    if compression in (tiff.PLAIN, tiff.DEFLATE):
        return zlib.compress(rows.tobytes()) if compression == tiff.DEFLATE else rows.tobytes()
    gray = Image.frombytes("L", (rows[0].nbytes, len(rows)), rows.tobytes())
    file = saved(gray, "TIFF", compression="tiff_lzw" if compression == tiff.LZW else "packbits")
    tags = Image.open(io.BytesIO(file)).tag_v2
    return file[tags[tiff.STRIP_OFFSETS][0] :][: tags[tiff.STRIP_BYTES][0]]


def cut_out(mode, kinds, sample="<u1", compression=tiff.LZW, predictor=1, *, is_tiled=False, missing_rows=0, more=None):
    colours = NOISE[..., : len(mode)] * (ALPHA[..., None] / 255 if 1 in kinds else 1.0)
    samples = np.dstack([colours, *(ALPHA if kind else NOISE[..., -1] for kind in kinds)]) / 255 * np.iinfo(sample).max
    samples = samples.round().astype(int)
    if is_tiled:
        samples = np.pad(samples, ((0, -HEIGHT % 16), (0, -WIDTH % 16), (0, 0)))
    across = 16 if is_tiled else WIDTH
    pieces = [
        samples[y : y + 16 - missing_rows, x : x + across]
        for y in range(0, HEIGHT, 16)
        for x in range(0, WIDTH, across)
    ]
    if predictor == 2 and compression in (tiff.LZW, tiff.DEFLATE):
        pieces = [np.diff(piece, axis=1, prepend=0) for piece in pieces]
    fields = {
        tiff.WIDTH: (WIDTH,),
        tiff.HEIGHT: (HEIGHT,),
        tiff.BITS: (np.iinfo(sample).bits,) * samples.shape[2],
        tiff.SAMPLES: samples.shape[2:],
        tiff.PHOTOMETRIC: (tiff.BLACK_IS_ZERO if mode == "L" else getattr(tiff, mode),),
        tiff.COMPRESSION: (compression,),
        tiff.PREDICTOR: (predictor,),
        tiff.EXTRA_SAMPLES: kinds,
    } | dict.fromkeys((tiff.TILE_WIDTH, tiff.TILE_HEIGHT) if is_tiled else (tiff.STRIP_ROWS,), (16,))
    fields = {tag: numbers for tag, numbers in (fields | (more or {})).items() if numbers}
    return tiff_file(fields, *(packed(piece.astype(sample), compression) for piece in pieces), order=sample[0])


def check(result, mode, kinds):
    meant = np.asarray(Image.frombytes(mode, (WIDTH, HEIGHT), NOISE[..., : len(mode)].tobytes()).convert("RGB"), int)
    assert result.mode == ("L" if mode == "L" else "RGB") + ("A" if any(kinds) else "")
    assert abs(np.asarray(result.convert("RGB")) - meant)[ALPHA > 0].max() <= 2
    assert not any(kinds) or result.getchannel("A").tobytes() == ALPHA.tobytes()


@pytest.mark.parametrize("kinds", [(1,), (2,), (0,), (1, 0), (0, 0, 2), (0,) * 9], ids=str)
@pytest.mark.parametrize("sample", ["<u1", ">u2"])
@pytest.mark.parametrize("mode", ["CMYK", "RGB", "L"])
def test_transparency_is_kept_and_selections_are_ignored(tmp_path, mode, sample, kinds):
    check(image(tmp_path, cut_out(mode, kinds, sample), "format:png"), mode, kinds)


@pytest.mark.parametrize("is_tiled", [False, True])
@pytest.mark.parametrize("sample", [">u1", "<u2", ">u2"])
@pytest.mark.parametrize("compression", [tiff.LZW, tiff.DEFLATE, tiff.PACKBITS, tiff.PLAIN])
def test_every_layout_is_read_and_may_lack_no_row(tmp_path, monkeypatch, compression, sample, is_tiled):
    monkeypatch.setattr("worker.imaging.decoding.tiff_channels._BYTES_AT_ONCE", 1000)
    whole, cut = (
        cut_out("CMYK", (1, 0), sample, compression, 2, is_tiled=is_tiled, missing_rows=rows) for rows in (0, 1)
    )

    check(image(tmp_path, whole, "format:png"), "CMYK", (1, 0))
    assert "cut off" in refusal(tmp_path, cut).detail


@pytest.mark.parametrize("kinds", [(), (999,)], ids=["unexplained", "corel"])
def test_a_second_sample_of_gray_is_alpha(tmp_path, kinds):
    file = cut_out("L", (2,), predictor=2, is_tiled=True, more={tiff.EXTRA_SAMPLES: kinds})

    check(image(tmp_path, file, "format:png"), "L", (2,))


@pytest.mark.parametrize(("kinds", "sample"), [((2,), "<u1"), ((1,), "<u2")])
def test_zero_for_white_inverts_the_gray_but_not_its_alpha(tmp_path, kinds, sample):
    file = cut_out("L", kinds, sample, more={tiff.PHOTOMETRIC: (tiff.WHITE_IS_ZERO,)})

    gray, alpha = image(tmp_path, file, "format:png").split()

    check(Image.merge("LA", (ImageChops.invert(gray), alpha)), "L", kinds)


def test_the_profile_applies(tmp_path):
    profile = swapped_profile()
    more = {tiff.PROFILE: tuple(np.frombuffer(profile + bytes(-len(profile) % 4), "<u4"))}
    files = cut_out("RGB", (2, 0), more=more), cut_out("RGB", (2,), more=more), cut_out("RGB", (2,))

    with_selection, without, unconverted = (image(tmp_path, file, "format:png").tobytes() for file in files)

    assert with_selection == without != unconverted


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ({tiff.COMPRESSION: (tiff.JPEG,)}, "JPEG compression"),
        ({tiff.EXTRA_SAMPLES: (1, 7)}, r"kinds \[1, 7\]"),
        ({tiff.EXTRA_SAMPLES: (1,)}, "2 further samples"),
        ({tiff.PREDICTOR: (3,)}, "predictor 3"),
        ({tiff.SAMPLES: (57,)}, "57 samples"),
    ],
)
@pytest.mark.parametrize("mode", ["CMYK", "L"])
def test_unsupported_channels_are_named(mode, more, words):
    with pytest.raises(UnsupportedMedia, match=f"{words}.*Save it as"):
        read_header(cut_out(mode, (1, 0), more=more), Limits())


def test_channels_count_towards_the_size():
    limits = Limits(total_pixels=WIDTH * 48)

    assert read_header(cut_out("CMYK", (0,) * 4), limits).size == (WIDTH, HEIGHT)
    with pytest.raises(TooLarge, match="fewer channels"):
        read_header(cut_out("CMYK", (0,) * 9), limits)
