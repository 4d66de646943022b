"""A client of the image processor.

`Client` is for usual programs, and `AsyncClient` for asyncio; both have the same methods.
"""

from image_processor_client.clients import AsyncClient, Client
from image_processor_client.errors import (
    ImageProcessorError,
    InvalidWebhook,
    NotFinished,
    ProcessingFailed,
    Refused,
    SomeOnHold,
    Unreachable,
)
from image_processor_client.links import LinkSigner
from image_processor_client.login import ApiKey, ClientCredentials, Password
from image_processor_client.resources import (
    Account,
    Archive,
    AuditEntry,
    Delay,
    Delivery,
    DirectUpload,
    Event,
    EventPage,
    Failure,
    Folder,
    HiddenFile,
    Image,
    LinkedImage,
    NewWebhook,
    Overview,
    Page,
    Rendition,
    Result,
    Source,
    TagCount,
    Takedown,
    Ticket,
    Usage,
    Webhook,
)
from image_processor_client.sources import SourceUrls
from image_processor_client.steps import text, watermark
from image_processor_client.webhooks import sign_webhook, verify_webhook

__all__ = [
    "Account",
    "ApiKey",
    "Archive",
    "AsyncClient",
    "AuditEntry",
    "Client",
    "ClientCredentials",
    "Delay",
    "Delivery",
    "DirectUpload",
    "Event",
    "EventPage",
    "Failure",
    "Folder",
    "HiddenFile",
    "Image",
    "ImageProcessorError",
    "InvalidWebhook",
    "LinkSigner",
    "LinkedImage",
    "NewWebhook",
    "NotFinished",
    "Overview",
    "Page",
    "Password",
    "ProcessingFailed",
    "Refused",
    "Rendition",
    "Result",
    "SomeOnHold",
    "Source",
    "SourceUrls",
    "TagCount",
    "Takedown",
    "Ticket",
    "Unreachable",
    "Usage",
    "Webhook",
    "sign_webhook",
    "text",
    "verify_webhook",
    "watermark",
]
