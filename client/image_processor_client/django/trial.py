"""Finds out whether the service can show a new file, and says why not in words for a form."""

import logging
from typing import Any

from django.core.exceptions import ValidationError

from image_processor_client.django.storage import ImageProcessorStorage
from image_processor_client.errors import STALLED_BODY, NotFinished, ProcessingFailed, Refused, Unreachable
from image_processor_client.resources import Image

ABOUT_THE_FILE = ("too-large", "unsupported-media-type", "quota-exceeded")
ABOUT_THE_SERVICE = ("attempts-exhausted", "source-missing", "cancelled")
UNAVAILABLE = "The picture can't be checked now, because the image service is unavailable. Try again in a moment."
# Django's own validation also leaves its findings on the uploaded file.
CACHE = "_image_processor_trial"
logger = logging.getLogger(__name__)


def trial(storage: ImageProcessorStorage, file: Any) -> Image | ValidationError:
    """Returns the image that the file would be, or the error.

    Measuring and validating a file share one upload.
    """
    subject = id(storage.pictures_only), file.size
    if getattr(file, CACHE, (None,))[0] != subject:
        setattr(file, CACHE, (subject, _run(storage, file)))
    result: Image | ValidationError = getattr(file, CACHE)[1]
    return result


def validate(storage: ImageProcessorStorage, file: Any) -> None:
    """Checks that the file passes a trial upload.

    Raises ValidationError.

    The next validation then asks the service again.
    """
    if isinstance(result := trial(storage, file), ValidationError):
        delattr(file, CACHE)
        raise result


def is_outage(error: Exception) -> bool:
    if isinstance(error, Refused):
        return error.status == 429 or error.status >= 500 or error.code == STALLED_BODY
    if isinstance(error, ProcessingFailed):
        return error.code in ABOUT_THE_SERVICE
    return isinstance(error, Unreachable | NotFinished)


def _run(storage: ImageProcessorStorage, file: Any) -> Image | ValidationError:
    try:
        return storage.try_upload(file, decode=True)
    except (Refused, ProcessingFailed, Unreachable, NotFinished) as error:
        if is_outage(error):
            logger.warning("The picture %s can't be checked: %s", file.name, error)
            return ValidationError(UNAVAILABLE, code="unavailable")
        if isinstance(error, ProcessingFailed):
            return ValidationError(error.detail, code=error.code)
        if isinstance(error, Refused) and (error.slug in ABOUT_THE_FILE or error.status == 413):
            return ValidationError(error.detail, code=error.slug)
        # Such as a wrong login, which the visitor can't correct.
        raise
    finally:
        file.seek(0)
