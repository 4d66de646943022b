"""Make an API key."""

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from common.domain.accounts.api_key import NAME, PREFIX, ApiKey, hash_of, new_secret
from common.domain.accounts.principal import Role, is_account
from common.errors import InvalidParameter

if TYPE_CHECKING:
    from common.adapters.sql.accounts.api_keys import ApiKeyStore


def check_api_key(name: str, account: str) -> None:
    """Checks that an API key's name and account are valid.

    Raises InvalidParameter.

    Names and accounts are listed and logged, so a key that was pasted in their place is refused.
    """
    if not NAME.fullmatch(name) or name.startswith(PREFIX):
        raise InvalidParameter(
            "name", f"use 1 to 64 letters, digits and . _ @ -, beginning with a letter or digit, not {PREFIX}"
        )
    if not is_account(account) or account.startswith(PREFIX):
        reserved = f"*, source:…, {PREFIX}… and names such as `visitors of …` are reserved"
        raise InvalidParameter("account", f"use 1 to 255 printable ASCII characters; {reserved}")


async def add_api_key(
    store: ApiKeyStore, name: str, account: str, role: Role, lifetime: timedelta | None = None
) -> str:
    """Returns the new key's secret, which isn't stored.

    Raises InvalidParameter, also if the name is taken.
    """
    check_api_key(name, account)
    secret = new_secret()
    now = datetime.now(UTC)
    expires_at = None if lifetime is None else now + lifetime
    key = ApiKey(
        name=name, secret_hash=hash_of(secret), account=account, role=role, created_at=now, expires_at=expires_at
    )
    if not await store.add_api_key(key):
        raise InvalidParameter("name", f"there is a key named {name}; revoke it, or choose another name")
    return secret
