"""A client of the image processor. `Client` is for usual programs, and `AsyncClient` for asyncio; both have the same methods."""

from image_processor_client.clients import AsyncClient, Client
from image_processor_client.errors import (
    ImageProcessorError,
    InvalidWebhook,
    NotFinished,
    ProcessingFailed,
    Refused,
    Unreachable,
)
from image_processor_client.links import LinkSigner
from image_processor_client.login import ClientCredentials, Password
from image_processor_client.resources import DirectUpload, Event, EventPage, Failure, Image, Rendition, Result, TagCount, Ticket
from image_processor_client.steps import watermark
from image_processor_client.webhooks import verify_webhook

__all__ = [
    "AsyncClient",
    "Client",
    "ClientCredentials",
    "DirectUpload",
    "Event",
    "EventPage",
    "Failure",
    "Image",
    "ImageProcessorError",
    "InvalidWebhook",
    "LinkSigner",
    "NotFinished",
    "Password",
    "ProcessingFailed",
    "Refused",
    "Rendition",
    "Result",
    "TagCount",
    "Ticket",
    "Unreachable",
    "verify_webhook",
    "watermark",
]
