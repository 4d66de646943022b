"""An ImageField that knows what the service accepts, and how it shows a picture."""

from collections.abc import Callable
from functools import cached_property
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.core.files.base import File
from django.core.validators import validate_image_file_extension
from django.db.models import Model
from django.db.models.fields.files import FieldFile, ImageField, ImageFieldFile, ImageFileDescriptor

from image_processor_client.django.storage import ImageProcessorStorage
from image_processor_client.django.trial import is_outage, trial, validate
from image_processor_client.errors import ImageProcessorError, Refused

ORIENTATION = 0x0112
SIDEWAYS = (5, 6, 7, 8)


def _is_svg(file: Any) -> bool:
    return str(getattr(file, "name", "")).lower().endswith(".svg")


def _is_stored(file: Any) -> bool:
    """Django has no public way to tell a new file from a stored one."""
    return bool(getattr(file, "_committed", isinstance(file, str)))


def _validate_extension(file: Any) -> None:
    if not _is_svg(file):
        validate_image_file_extension(file)


class _PictureFormField(forms.ImageField):
    """Pillow can't read an SVG, so the model's field has the service check it."""

    default_validators = [_validate_extension]  # noqa: RUF012 - as Django declares it

    def to_python(self, data: Any) -> Any:
        return forms.FileField.to_python(self, data) if _is_svg(data) else super().to_python(data)


class PictureFile(ImageFieldFile):
    """Its size is that of the upright picture.

    Django's own ignores that a phone stores a portrait on its side.
    """

    is_unavailable = False

    @property
    def width(self) -> int:
        return super().height if self._is_sideways() else super().width

    @property
    def height(self) -> int:
        return super().width if self._is_sideways() else super().height

    def save(self, name: str, content: "File[Any]", save: bool = True) -> None:
        """Never uses the other storage, which would take any file, and serve an SVG with its scripts."""
        storage = self.storage
        self.storage = storage.pictures_only if isinstance(storage, ImageProcessorStorage) else storage
        try:
            super().save(name, content, save)
        finally:
            self.storage = storage

    def _get_image_dimensions(self) -> Any:
        """Django's one method behind `width` and `height`.

        Only the service can measure an SVG.
        """
        if not (_is_svg(self) and isinstance(self.storage, ImageProcessorStorage)):
            return super()._get_image_dimensions()  # type: ignore[misc] # the stubs lack Django's private names
        if not hasattr(self, "_dimensions_cache"):
            try:
                image = self.storage.image(str(self.name)) if _is_stored(self) else trial(self.storage, self.file)
            except Refused:
                return None, None
            if isinstance(image, ValidationError):
                # The field's validation reports it.
                return None, None
            self._dimensions_cache = image["width"], image["height"]
        return self._dimensions_cache

    def _is_sideways(self) -> bool:
        if _is_svg(self):
            return False
        # As in Django, only projects that have an ImageField need Pillow.
        from PIL import Image

        was_closed = self.closed
        self.open()
        try:
            with Image.open(self.file) as picture:
                # Pillow already gives a TIFF's size upright.
                return picture.format != "TIFF" and picture.getexif().get(ORIENTATION) in SIDEWAYS
        except (OSError, ValueError, SyntaxError):
            return False
        finally:
            self.seek(0)
            if was_closed:
                self.close()


class _PictureDescriptor(ImageFileDescriptor):
    """A form assigns a stored file to its field again, and Django then downloads it to measure it.

    That may fail.
    """

    def __set__(self, instance: Model, value: Any) -> None:
        is_same = value is instance.__dict__.get(self.field.attname)
        if not (is_same and isinstance(value, PictureFile) and _is_stored(value)):
            super().__set__(instance, value)
        elif not value.is_unavailable:
            try:
                super().__set__(instance, value)  # type: ignore[arg-type] # the stubs allow only a name
            except (ImageProcessorError, FileNotFoundError) as error:
                if not (is_outage(error) or isinstance(error, FileNotFoundError)):
                    raise
                # The row keeps its size, and its other fields can still be edited.
                value.is_unavailable = True


class PictureField(ImageField):
    """Makes a file that the service refuses an error of the form.

    `width_field` and `height_field` get the upright size.
    """

    attr_class = PictureFile
    descriptor_class = _PictureDescriptor

    @cached_property
    def validators(self) -> list[Callable[[Any], None]]:
        """Django REST framework copies these, and never calls `validate`.

        Migrations have only those that a project passes.
        """
        return [*super().validators, self._validate_picture]

    def _validate_picture(self, value: Any) -> None:
        """A model passes its field's file, and Django REST framework the upload."""
        if isinstance(self.storage, ImageProcessorStorage) and not _is_stored(value):
            validate(self.storage, value.file if isinstance(value, FieldFile) else value)

    def formfield(self, **kwargs: Any) -> Any:
        # Any other storage would serve an SVG with its scripts.
        own = {"form_class": _PictureFormField} if isinstance(self.storage, ImageProcessorStorage) else {}
        return super().formfield(**{**own, **kwargs})

    def deconstruct(self) -> Any:
        name, path, args, kwargs = super().deconstruct()
        return name, path.replace(f"{__name__}.", f"{__package__}."), args, kwargs
