"""Names the app, whose label would otherwise be `django`."""

from django.apps import AppConfig


class ImageProcessorConfig(AppConfig):
    name = "image_processor_client.django"
    label = "image_processor"
