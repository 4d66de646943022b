"""A field with a default is easy to forget where one type is made from another, and mypy doesn't notice."""

from dataclasses import fields
from datetime import UTC, datetime

from common.domain.images.image import Image, KeyedOriginal, Priority, Upload
from common.domain.visibility.viewers import Standing, Viewed


def test_an_image_has_each_field_of_its_upload():
    marks = {field.name: number for number, field in enumerate(fields(Upload), start=100)}

    image = Image.of(Upload(**marks), [], Priority.NORMAL, datetime.now(UTC))

    missing = [name for name, mark in marks.items() if getattr(image, name) != mark]
    assert not missing, f"Add {missing} to `Image.of`"


def test_a_viewed_image_has_each_field_of_its_file():
    marks = {field.name: object() for field in fields(KeyedOriginal)}

    viewed = Viewed.of(Upload(**marks), Standing.public(()))

    missing = [name for name, mark in marks.items() if getattr(viewed, name) is not mark]
    assert not missing, f"Add {missing} to `Viewed.of`"
