"""The audit trail: who deleted an image, or made a key."""

import hashlib
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Self
from uuid import UUID

from common.domain.accounts.names import fold_case
from common.domain.accounts.principal import Actor, pseudonym
from common.domain.ids import uuid7
from common.domain.images.image import Upload


class Action(StrEnum):
    IMAGE_DELETE = "image.delete"
    IMAGE_TRASH = "image.trash"
    IMAGE_RESTORE = "image.restore"
    IMAGE_MOVE = "image.move"
    IMAGE_RENAME = "image.rename"
    IMAGE_REPLACE = "image.replace"
    IMAGE_WINDOW = "image.window"
    IMAGE_PRIVATE = "image.private"
    IMAGE_PUBLISH = "image.publish"
    IMAGE_HOLD = "image.hold"
    IMAGE_RELEASE = "image.release"
    IMAGE_TAKEDOWN = "image.takedown"
    ORIGINAL_DELETE = "original.delete"
    ORIGINAL_RESTORE = "original.restore"
    FILE_REFUSE = "file.refuse"
    FILE_ALLOW = "file.allow"
    KEY_ADD = "key.add"
    KEY_REVOKE = "key.revoke"
    WEBHOOK_ADD = "webhook.add"
    WEBHOOK_CHANGE = "webhook.change"
    WEBHOOK_DELETE = "webhook.delete"
    JOBS_CANCEL = "jobs.cancel"
    JOBS_RESTORE = "jobs.restore"
    QUOTA_SET = "quota.set"
    ACCOUNT_ERASE = "account.erase"


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditEntry:
    """One change.

    `account` is the one that was affected. `action` is an Action, or one of a later version.

    `actor`: `user:SUB`, `key:NAME`, `source:NAME` or `command`.
    `actor_account`: the account that the actor spoke for, by which an erasure finds the entry. The API doesn't show it.
    The hashes find an image's entries after it is gone, and aren't shown either.
    `old_key_hash`: the name that the image gave up, which is the key in a move, and the file name in a renaming.
    """

    id: UUID
    at: datetime
    actor: str
    actor_account: str | None
    action: str
    account: str
    target: str | None
    request_id: str | None
    filename_hash: str | None = None
    key_hash: str | None = None
    old_key_hash: str | None = None

    def has_name(self, picture: str) -> bool:
        """Whether the image had this file name or key after the change."""
        return self.filename_hash == hash_filename(picture) or self.key_hash == hash_key(picture)


@dataclass(frozen=True, slots=True)
class PictureNames:
    """The texts whose hashes an image's entry keeps."""

    filename: str
    key: str | None
    old_key: str | None = None
    old_filename: str | None = None

    @classmethod
    def of(cls, image: Upload) -> Self:
        return cls(image.filename, image.key_state.key)

    @property
    def old_name_hash(self) -> str | None:
        if self.old_filename is not None:
            return hash_filename(self.old_filename)
        return hash_key(self.old_key) if self.old_key else None


@dataclass(frozen=True, slots=True)
class Auditor:
    """Makes the entries for the changes of one request."""

    actor: Actor
    request_id: str | None
    keeps_picture_names: bool

    def entry(
        self, action: Action, account: str, target: UUID | str | None, picture: PictureNames | None
    ) -> AuditEntry:
        entry = AuditEntry(
            id=uuid7(),
            at=datetime.now(UTC),
            actor=self.actor.name,
            actor_account=self.actor.account,
            action=action,
            account=pseudonym(account) if action is Action.ACCOUNT_ERASE else account,
            target=None if target is None else str(target),
            request_id=self.request_id,
        )
        if picture is None or not self.keeps_picture_names:
            return entry
        return replace(
            entry,
            filename_hash=hash_filename(picture.filename),
            key_hash=hash_key(picture.key) if picture.key else None,
            old_key_hash=picture.old_name_hash,
        )


def hash_key(key: str) -> str:
    return hashlib.sha256(key.encode()).hexdigest()[:32]


def hash_filename(filename: str) -> str:
    return hash_key(fold_case(filename.strip()))


def erased_actor(actor: str, account: str) -> str:
    """Returns what stays of an actor when the account is erased.

    That is its kind, and the log's hash of the person or the account.
    """
    kind, _, name = actor.partition(":")
    return f"{kind}:{pseudonym(name if kind == 'user' else account)}"
