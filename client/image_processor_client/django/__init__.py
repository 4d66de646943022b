"""For Django: a storage, a model field and the template tag `img`.

Nothing else in the client imports this package.
"""

from image_processor_client.django.fields import PictureField
from image_processor_client.django.storage import ImageProcessorStorage

__all__ = ["ImageProcessorStorage", "PictureField"]
