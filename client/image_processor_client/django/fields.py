"""Defines PictureField, an ImageField whose files the image service validates and measures.

A trial upload sends a new file to the service and deletes it again, to learn whether the service accepts the file.
The upright size is the size after the rotation that a photo's EXIF data asks for. The other storage is where the
storage keeps files that aren't pictures; see storage.py.
"""

from collections.abc import Callable
from functools import cached_property
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.core.files.base import File
from django.core.validators import validate_image_file_extension
from django.db.models import Model
from django.db.models.fields.files import FieldFile, ImageField, ImageFieldFile, ImageFileDescriptor

from image_processor_client import resources
from image_processor_client.django.recognition import has_picture_extension
from image_processor_client.django.storage import ImageProcessorStorage
from image_processor_client.django.trial import is_outage, trial, validate
from image_processor_client.errors import ImageProcessorError, Refused

EXIF_ORIENTATION_TAG = 0x0112
# These orientations turn a picture by 90 or 270 degrees, which swaps its width and height.
SIDEWAYS_ORIENTATIONS = (5, 6, 7, 8)
Size = tuple[int, int]


def _size_of(image: resources.Image) -> Size | None:
    width, height = image["width"], image["height"]
    return (width, height) if width and height else None


def _is_stored(file: Any) -> bool:
    """Returns whether a file is already in its storage. Django has no public way to tell."""
    return bool(getattr(file, "_committed", isinstance(file, str)))


def _validate_extension(file: Any) -> None:
    """Accepts the extensions that the service knows, as well as those that Django accepts."""
    if not has_picture_extension(file.name):
        validate_image_file_extension(file)


class _PictureFormField(forms.ImageField):
    """A form field that also accepts files that Pillow can't read, such as an SVG or a HEIC.

    The model's field then asks the service about the file.
    """

    default_validators = [_validate_extension]  # noqa: RUF012 - as Django declares it

    def to_python(self, data: Any) -> Any:
        try:
            return super().to_python(data)
        except ValidationError as error:
            # `invalid_image` only means that Pillow can't read the file. The service may still accept it.
            if error.code != "invalid_image":
                raise
        data.seek(0)
        return data


class PictureFile(ImageFieldFile):
    """The file of a PictureField. Its `width` and `height` are those of the upright picture.

    Django's own class ignores that a phone stores a portrait on its side.
    """

    # Set when measuring has failed, so that the same form doesn't ask the service again.
    measuring_failed = False

    def save(self, name: str, content: File[Any], save: bool = True) -> None:
        """Saves the file in the service.

        The other storage is bypassed for safety. It accepts any file unchecked, and would serve an uploaded SVG with
        its scripts, which could then run in visitors' browsers.
        """
        storage = self.storage
        self.storage = storage.pictures_only if isinstance(storage, ImageProcessorStorage) else storage
        try:
            super().save(name, content, save)
        finally:
            self.storage = storage

    def _get_image_dimensions(self) -> Size | tuple[None, None]:
        """Overrides the private method from which Django gets `width` and `height`."""
        if not hasattr(self, "_dimensions_cache"):
            size = self._measure()
            if not size:
                return None, None
            self._dimensions_cache = size
        return self._dimensions_cache

    def _measure(self) -> Size | None:
        """Returns the upright size, or None if it can't be found out.

        The service knows the size of a picture that it stores. Pillow measures any other file. If Pillow can't read
        a new file, such as an SVG, a trial upload measures it.
        """
        storage = self.storage
        if not isinstance(storage, ImageProcessorStorage):
            return self._measure_with_pillow()
        if not _is_stored(self):
            return self._measure_with_pillow() or self._measure_by_trial(storage)
        if storage.other_storage_of(str(self.name)):
            return self._measure_with_pillow()
        return _size_of(storage.image(str(self.name)))

    def _measure_by_trial(self, storage: ImageProcessorStorage) -> Size | None:
        """Measures a file by a trial upload. Returns None if that fails; the field's validation reports why."""
        try:
            outcome = trial(storage, self.file)
        except Refused:
            return None
        return None if isinstance(outcome, ValidationError) else _size_of(outcome)

    def _measure_with_pillow(self) -> Size | None:
        # Imported here, so that a project that uses only the storage needn't install Pillow.
        from PIL import Image

        was_closed = self.closed
        self.open()
        try:
            with Image.open(self.file) as picture:
                width, height = picture.size
                # Pillow already gives a TIFF's size upright.
                is_sideways = (
                    picture.format != "TIFF" and picture.getexif().get(EXIF_ORIENTATION_TAG) in SIDEWAYS_ORIENTATIONS
                )
                return (height, width) if is_sideways else (width, height)
        except OSError, ValueError, SyntaxError, Image.DecompressionBombError:
            return None
        finally:
            self.seek(0)
            if was_closed and _is_stored(self):
                self.close()


class _PictureDescriptor(ImageFileDescriptor):
    """The model attribute of a PictureField. It lets a form be saved while its stored picture is unavailable.

    A form assigns the unchanged file to its field again. Django then measures the file, which fails if the service is
    down or the picture is gone. That failure must not keep a user from editing the row's other fields.
    """

    def __set__(self, instance: Model, value: Any) -> None:
        is_unchanged = value is instance.__dict__.get(self.field.attname)
        if is_unchanged and isinstance(value, PictureFile) and _is_stored(value):
            self._reassign(instance, value)
        else:
            super().__set__(instance, value)

    def _reassign(self, instance: Model, file: PictureFile) -> None:
        """Assigns a stored file again. If it can't be measured, the row keeps its width and height."""
        if file.measuring_failed:
            return
        try:
            super().__set__(instance, file)  # type: ignore[arg-type] # the stubs allow only a name
        except FileNotFoundError:
            file.measuring_failed = True
        except ImageProcessorError as error:
            if not is_outage(error):
                raise
            file.measuring_failed = True


class PictureField(ImageField):
    """An ImageField that shows a form error if the service refuses the file.

    `width_field` and `height_field` get the upright size.
    """

    attr_class = PictureFile
    descriptor_class = _PictureDescriptor

    @cached_property
    def validators(self) -> list[Callable[[Any], None]]:
        """Django's validators, and the check by the service.

        The check is a validator because Django REST framework copies a field's validators, but never calls its
        `validate`. The check stays out of migrations, because Django writes only the validators that a project passes.
        """
        return [*super().validators, self._validate_picture]

    def _validate_picture(self, value: Any) -> None:
        """Checks a new file. `value` is a FieldFile from a model, or the bare upload from Django REST framework."""
        if isinstance(self.storage, ImageProcessorStorage) and not _is_stored(value):
            validate(self.storage, value.file if isinstance(value, FieldFile) else value)

    def formfield(self, **kwargs: Any) -> Any:
        # This form field lets SVGs through, which is safe only with the service. Any other storage would serve an
        # uploaded SVG with its scripts.
        if isinstance(self.storage, ImageProcessorStorage):
            kwargs.setdefault("form_class", _PictureFormField)
        return super().formfield(**kwargs)

    def deconstruct(self) -> Any:
        """Describes the field for a migration, by its public import path."""
        name, path, args, kwargs = super().deconstruct()
        return name, path.replace(f"{__name__}.", f"{__package__}."), args, kwargs
