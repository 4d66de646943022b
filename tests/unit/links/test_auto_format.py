"""`format:auto`: which format and quality a client gets."""

import random
from io import BytesIO

import pytest

from common.domain.processings.quality import same_look
from common.formats import Format
from common.formats.photo_detection import is_opaque_and_lossy
from tests.support.api.gateway import ALICE, running
from tests.support.api.links import CHROME, SMALL, made, signed
from tests.support.files.pictures import linear_profile, photo
from tests.support.rows.stored_rows import set_job_columns
from worker.imaging.decoding import libavif  # noqa: F401 - lets Pillow read and save AVIF


def file(kind, alpha=None, **options):
    picture = photo(40, 30)
    content = BytesIO()
    if alpha:
        picture.putalpha(alpha)
    picture.save(content, kind, **options)
    return content.getvalue()


@pytest.mark.parametrize(
    ("kind", "options", "steps", "accept", "shown"),
    [
        ("AVIF", {}, "flip", "*/*", "flip|format:jpeg"),
        ("AVIF", {}, "flip", "image/jpeg,image/png", "flip|format:jpeg"),
        ("AVIF", {}, "flip", "image/png", "flip|format:png"),
        ("AVIF", {}, "flip", "image/webp,*/*", "flip|format:webp"),
        ("AVIF", {}, "flip", CHROME, "flip"),
        ("AVIF", {}, "pad:50x50", "*/*", "pad:50x50|format:png"),
        ("AVIF", {}, "margin:1", "*/*", "margin:1|format:png"),
        ("AVIF", {}, "corners:5", "*/*", "corners:5|format:png"),
        ("AVIF", {}, "corners:5|background:ffffff", "*/*", "corners:5|background:ffffff|format:jpeg"),
        ("AVIF", {"alpha": 99}, "flip", "*/*", "flip|format:png"),
        ("AVIF", {"alpha": 99}, "flip", "image/jpeg", "flip|format:jpeg"),
        ("WEBP", {"icc_profile": linear_profile()}, "flip", "", "flip|format:jpeg"),
        ("WEBP", {"alpha": 99}, "flip", "image/*", "flip|format:png"),
        ("WEBP", {"lossless": True}, "flip", "*/*", "flip|format:png"),
        ("WEBP", {"save_all": True, "append_images": [photo(40, 30, 2)]}, "flip", "*/*", "flip|format:gif"),
        ("WEBP", {"save_all": True, "append_images": [photo(40, 30, 2)]}, "frame:1", "*/*", "frame:1|format:png"),
        ("GIF", {"save_all": True, "append_images": [photo(40, 30, 2)]}, "frame:1", CHROME, "frame:1|format:avif"),
        ("JPEG", {}, "max-bytes:900", CHROME, "format:avif|max-bytes:900"),
        ("TIFF", {}, "flip", "*/*", "flip|format:png"),
        ("BMP", {}, "flip", "*/*", "flip|format:png"),
        ("JPEG", {}, "quality:80", CHROME, "format:avif|quality:62"),
        ("JPEG", {}, "quality:80|effort:high", "image/webp", "format:webp|quality:82|effort:high"),
        ("JPEG", {}, "quality:80", "*/*", "quality:80"),
        ("AVIF", {}, "quality:80", CHROME, "quality:62"),
        ("JPEG", {}, "quality:lossless", CHROME, "format:webp|quality:lossless"),
        ("JPEG", {}, "quality:lossless", "image/avif,*/*", "format:png|quality:lossless"),
        ("AVIF", {}, "quality:lossless", "image/jpeg", "format:png|quality:lossless"),
        ("GIF", {"save_all": True, "append_images": [photo(40, 30, 2)]}, "quality:lossless", "*/*", "quality:lossless"),
    ],
)
async def test_a_client_gets_what_it_can_show(world, kind, options, steps, accept, shown):
    image_id = await world.completed(content=file(kind, **options))

    response = await made(world, image_id, shown, signed(image_id, f"{steps}|format:auto"), Accept=accept)

    assert response.content == SMALL


@pytest.mark.parametrize(("is_on", "shown"), [(False, "format:avif|quality:56"), (True, "format:jxl|quality:72")])
async def test_jpeg_xl_is_chosen_only_if_it_is_turned_on(is_on, shown):
    async with running(auto_jxl=is_on) as world:
        image_id = await world.completed(content=file("JPEG"))

        response = await made(
            world, image_id, shown, signed(image_id, "quality:70|format:auto"), Accept=f"image/jxl,{CHROME}"
        )

    assert response.content == SMALL


@pytest.mark.parametrize(
    ("kind", "stored", "is_legacy", "accept", "shown"),
    [
        ("JPEG", "format:avif|quality:80", True, CHROME, None),
        ("JPEG", "format:avif|quality:80", False, CHROME, "format:avif|quality:62"),
        ("AVIF", "quality:80", True, "*/*", None),
        ("AVIF", "quality:80", True, "image/jpeg", "format:jpeg|quality:80"),
        ("AVIF", "quality:80", False, "*/*", "format:jpeg|quality:80"),
    ],
)
async def test_a_link_keeps_what_an_earlier_release_made(world, kind, stored, is_legacy, accept, shown):
    image_id = await world.completed(content=file(kind), processing=stored)
    await set_job_columns(world.images, image_id, is_legacy=is_legacy)
    before = await world.http.get(signed(image_id, stored))
    path = signed(image_id, "quality:80|format:auto")

    if shown:
        assert (await made(world, image_id, shown, path, Accept=accept)).content == SMALL
    else:
        assert (await world.http.get(path, headers={"Accept": accept})).content == before.content != SMALL


@pytest.mark.parametrize("kind", Format)
def test_a_higher_quality_is_never_translated_to_a_lower_one(kind):
    qualities = [same_look(quality, kind) for quality in range(1, 101)]

    assert qualities == sorted(qualities)
    assert (qualities[0], qualities[-1]) == (1, 100)


@pytest.mark.parametrize("kind", ["WEBP", "AVIF"])
def test_no_beginning_of_a_transparent_picture_passes_for_a_photo(kind):
    content = file(kind, alpha=99)
    dice = random.Random(1)

    for end in range(len(content)):
        assert not is_opaque_and_lossy(content[:end])
        assert not is_opaque_and_lossy(content[: end % 32] + dice.randbytes(40))


@pytest.mark.parametrize(
    ("more", "is_taken"), [("|format:auto", True), ("|format:webp", True), ("", False), ("|format:avif", False)]
)
async def test_lossless_is_refused_only_for_a_format_that_always_loses(world, more, is_taken):
    image_id = await world.completed()
    processing = f"quality:LOSSLESS{more}"
    responses = [
        await world.http.post(f"/api/v1/images/{image_id}/links", json={"processing": processing}, headers=ALICE),
        await world.http.get(
            "/api/v1/processing", params={"processing": processing, "image": str(image_id)}, headers=ALICE
        ),
    ]

    assert [each.is_success for each in responses] == [is_taken] * 2
    assert is_taken or all("always loses" in each.text for each in responses)
