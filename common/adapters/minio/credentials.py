"""Credentials from the settings, or from AWS's standard chain.

The chain is: environment, web identity, profile, container role, instance role.

botocore finds and renews them, as it does for AWS's own tools. The providers of the MinIO SDK don't read
`~/.aws/config`, renew only ten seconds before the end, and ask the metadata address even with
AWS_EC2_METADATA_DISABLED.
"""

import threading
from typing import Any

from minio.credentials.credentials import Credentials
from minio.credentials.providers import Provider, StaticProvider

from common.errors import Unavailable
from common.runtime.logins import Login

NONE_FOUND = (
    "no AWS credentials in the environment, a profile, or a role of this container or instance; "
    "provide some, or set MINIO_ACCESS_KEY and MINIO_SECRET_KEY"
)
# botocore renews credentials in their last 15 minutes. The rest is a margin.
_RENEWAL_SECONDS = 15 * 60 + 5


class ConfiguredKeys(StaticProvider):
    """The keys of the settings, or newer ones from their files."""

    def __init__(self, access_key: str, secret_key: str) -> None:
        super().__init__(access_key=access_key, secret_key=secret_key)
        self.login = Login(access_key, secret_key)

    def retrieve(self) -> Credentials:
        keys = self.login.renewed
        return Credentials(access_key=keys[0], secret_key=keys[1]) if keys else super().retrieve()


class AwsCredentials(Provider):
    def __init__(self, region: str, timeout_seconds: float) -> None:
        self.login = Login()  # without files, because botocore renews these
        self._region = region
        self._timeout_seconds = timeout_seconds
        self._searching = threading.Lock()
        self._source: Any = None
        self._latest: Credentials | None = None

    def retrieve(self) -> Credentials:
        """Returns valid credentials.

        Blocks while it finds or renews them. Raises Unavailable.
        """
        try:
            found = (self._source or self._search()).get_frozen_credentials()
            self._latest = Credentials(
                access_key=found.access_key, secret_key=found.secret_key, session_token=found.token
            )
        except Unavailable:
            raise
        except Exception as error:
            # Besides its own errors, botocore passes on whatever a file or a response of the wrong form causes.
            raise Unavailable("object store", f"no AWS credentials: {type(error).__name__}: {error}"[:500]) from error
        return self._latest

    def retrieve_nowait(self) -> Credentials | None:
        """Returns valid credentials, or None if `retrieve` might block."""
        return self.retrieve() if self.lasting(_RENEWAL_SECONDS) else None

    def lasting(self, seconds: int) -> Credentials | None:
        """Returns the latest credentials if they stay valid for this long.

        Never blocks.
        """
        ends_sooner = hasattr(self._source, "refresh_needed") and self._source.refresh_needed(seconds)
        return None if ends_sooner else self._latest

    def _search(self) -> Any:
        if not self._searching.acquire(timeout=self._timeout_seconds):
            raise Unavailable("object store", f"no AWS credentials in {self._timeout_seconds} s")
        try:
            self._source = self._source or self._first_of_chain()
        finally:
            self._searching.release()
        if self._source is None:
            raise Unavailable("object store", NONE_FOUND)
        return self._source

    def _first_of_chain(self) -> Any:
        # Imported here, so that installations with fixed keys don't pay for it.
        from botocore.config import Config
        from botocore.session import Session

        session = Session()
        seconds = self._timeout_seconds
        # Both are for the calls to STS.
        session.set_config_variable("region", session.get_config_variable("region") or self._region)
        session.set_default_client_config(
            Config(connect_timeout=seconds, read_timeout=seconds, retries={"total_max_attempts": 2})
        )
        return session.get_credentials()
