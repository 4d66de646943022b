"""Create a ticket: for any pictures, or for one announced file, which makes it a direct upload."""

import math
import time
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Principal
from common.domain.accounts.ticket import INCOMING, Ticket, hash_of, new_secret
from common.domain.ids import uuid7
from common.domain.images.upload_options import UploadOptions, options_as_text
from common.errors import UnsupportedMedia, readable_size, too_large
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.resources import IMAGES
from gateway.images.check_watermarks import check_marks, keep_marks
from gateway.uploads.accept_upload import UploadPolicy

DIRECT_UPLOAD_SECONDS = 3600


class NewTicket(NamedTuple):
    """Only the hash of `secret` is stored.

    `upload_link`: the URL and headers with which the object store takes a direct upload.
    """

    ticket: Ticket
    secret: str
    upload_link: tuple[str, dict[str, str]] | None = None


async def create_ticket(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    caller: Principal,
    options: UploadOptions,
    *,
    expires_in_seconds: int,
    max_uploads: int,
    max_bytes: int | None,
) -> NewTicket:
    """Creates a ticket for uploads to the caller's account.

    It ends with the caller's API key, if they have one.

    Raises InvalidProcessing if the account lacks a watermark, and TooManyTickets.
    """
    options = _without_default_pages(options)
    secret = new_secret()
    ticket = Ticket(
        id=uuid7(),
        owner=caller.subject,
        key_hash=caller.key_hash,
        secret_hash=hash_of(secret),
        terms=options_as_text(options, options.opt_ins),
        max_bytes=min(max_bytes or policy.max_file_bytes, policy.max_file_bytes),
        max_uploads=max_uploads,
        expires_at=_expiry(caller, expires_in_seconds),
    )
    await _add(ports, limits, policy, ticket, options)
    return NewTicket(ticket, secret)


def _without_default_pages(options: UploadOptions) -> UploadOptions:
    """Leaves `page:all` out of the operator's default, because only the issuer may let a stranger cause that work."""
    if not options.is_default:
        return options
    renditions = {name: replace(steps, all_pages=False) for name, steps in options.renditions.items()}
    return replace(options, renditions=renditions)


def check_announced_size(policy: UploadPolicy, size_bytes: int) -> None:
    """Checks that a file of the announced size can be uploaded.

    Raises TooLarge, and UnsupportedMedia for an empty file.
    """
    if size_bytes > policy.max_file_bytes:
        if size_bytes > policy.max_form_bytes:
            raise too_large("image", policy.max_file_bytes)
        in_form = f"Send it in a form (POST {IMAGES}), which takes {readable_size(policy.max_form_bytes)}."
        raise too_large("image", policy.max_file_bytes, in_form, IMAGES)
    if not size_bytes:
        raise UnsupportedMedia("The file is empty. Send the whole picture.")


async def create_direct_upload(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    caller: Principal,
    options: UploadOptions,
    *,
    size_bytes: int,
    sha256: str,
    content_type: str,
    filename: str | None,
) -> NewTicket:
    """Call `check_announced_size` first.

    The secret works only if there is no `upload_link`. Raises what `create_ticket` does.
    """
    upload_id = uuid7()
    secret = new_secret()
    expires_at = _expiry(caller, DIRECT_UPLOAD_SECONDS)
    link_seconds = max(1, math.ceil(expires_at.timestamp() - time.time()))
    link = ports.blobs.upload_link(Bucket.RAW, f"{INCOMING}{upload_id}", size_bytes, sha256, link_seconds, content_type)
    ticket = Ticket(
        id=upload_id,
        owner=caller.subject,
        key_hash=caller.key_hash,
        secret_hash=None if link else hash_of(secret),
        terms=options_as_text(options),
        max_bytes=size_bytes,
        expires_at=expires_at,
        sha256=sha256,
        filename=filename,
    )
    await _add(ports, limits, policy, ticket, options)
    return NewTicket(ticket, secret, link)


def _expiry(caller: Principal, seconds: int) -> datetime:
    """Returns when a new ticket expires: with the caller's API key at the latest.

    A ticket outlives a token, which lasts only minutes.
    """
    end = time.time() + seconds
    if caller.key_hash is not None:
        end = min(end, caller.expires_at)
    return datetime.fromtimestamp(end, UTC)


async def _add(ports: Ports, limits: WorkLimits, policy: UploadPolicy, ticket: Ticket, options: UploadOptions) -> None:
    async with limits.changes.slot(Payer(ticket.owner)):
        await check_marks(ports, ticket.owner, options.renditions.values())
        await keep_marks(ports, ticket.owner, options.renditions.values())
        await ports.tickets.add_ticket(
            ticket, await ports.quotas.quota_of(ticket.owner, policy.renditions.max_stored_bytes)
        )
