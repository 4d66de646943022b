"""Errors about accounts, and their webhooks and events."""

from common.errors.base import ImageProcessorError


class AccountNotFound(ImageProcessorError):
    """Nothing belongs to this account."""


class AccountInUse(ImageProcessorError):
    """The account can't be erased, because it is the caller's or owns a source."""


class AccountErasing(ImageProcessorError):
    """The account is being erased, so it can't write."""


class WebhookNotFound(ImageProcessorError):
    """Unknown, or somebody else's."""


class EventsExpired(ImageProcessorError):
    """A position in the events after which some are no longer kept."""
