"""The programs' user on MinIO, and their buckets."""

import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree.ElementTree import ParseError

from minio import Minio
from minio.credentials.providers import StaticProvider
from minio.error import MinioAdminException, MinioException
from minio.minioadmin import MinioAdmin
from urllib3 import PoolManager
from urllib3.exceptions import HTTPError

from common.adapters.accounts import Accounts, Login, rights, to_make
from common.errors import Unavailable, WrongConfiguration
from common.runtime.connections import trusting

POLICY = "image-processor"
REFUSED = {"XMinioAdminInvalidAccessKey": "MINIO_ACCESS_KEY", "XMinioAdminInvalidSecretKey": "MINIO_SECRET_KEY"}
# What the SDK raises if MinIO refuses or doesn't respond, or if the response isn't MinIO's.
FAILURES = (MinioAdminException, MinioException, HTTPError, OSError, ParseError, UnicodeDecodeError)


class MinioAccounts(Accounts):
    """The programs' accounts in MinIO.

    `locations`: where the programs keep objects, each as BUCKET or BUCKET/PREFIX.
    `origins`: locations that they only read.
    """

    def __init__(
        self,
        endpoint: str,
        region: str,
        admin: Login,
        app: Login,
        locations: Collection[str],
        seconds: float,
        ca_file: Path | None,
        origins: Collection[str] = (),
    ) -> None:
        self._origins = sorted({origin.rstrip("/") for origin in origins})
        self._app = to_make("MINIO_ACCESS_KEY", app, admin.name)
        self._locations = [location.rstrip("/") for location in locations]
        self.in_use = app.name, admin.name
        address = endpoint.rpartition("://")[2]
        secure = endpoint.startswith("https:")
        keys = StaticProvider(access_key=admin.name, secret_key=admin.password)
        http = PoolManager(timeout=seconds, retries=False, ssl_context=trusting(ca_file) if secure else None)
        try:
            self._store = Minio(endpoint=address, credentials=keys, region=region, secure=secure, http_client=http)
            self._admin = MinioAdmin(endpoint=address, credentials=keys, region=region, secure=secure, http_client=http)
        except ValueError as error:
            raise WrongConfiguration("MINIO_ENDPOINT", str(error)) from None

    def _make(self) -> str:
        policy = json.loads(rights("minio-policy.json"))
        buckets = sorted({location.partition("/")[0] for location in self._locations})
        of_buckets, of_objects = policy["Statement"]
        of_buckets["Resource"] = [f"arn:aws:s3:::{bucket}" for bucket in buckets]
        of_objects["Resource"] = [f"arn:aws:s3:::{location}/*" for location in self._locations]
        if self._origins:
            # Without the right to list, a store may not say that a file is missing.
            listed = sorted({origin.partition("/")[0] for origin in self._origins})
            policy["Statement"] += [
                of_buckets | {"Resource": [f"arn:aws:s3:::{bucket}" for bucket in listed]},
                of_objects
                | {"Action": ["s3:GetObject"], "Resource": [f"arn:aws:s3:::{origin}/*" for origin in self._origins]},
            ]
        # An installation with other buckets must not change the policy of one that has the usual ones.
        name = (
            POLICY
            if self._locations == ["raw-images", "processed-images"] and not self._origins
            else f"{POLICY}-{self._app.name}"
        )
        with _translated():
            for bucket in buckets:
                if not self._store.bucket_exists(bucket_name=bucket):
                    self._store.make_bucket(bucket_name=bucket)
            self._admin.policy_add(policy_name=name, policy=policy)
            self._admin.user_add(access_key=self._app.name, secret_key=self._app.password)
            self._admin.policy_set(policy_name=name, user=self._app.name)
        reads = f", and reads {' and '.join(self._origins)}" if self._origins else ""
        return (
            f"{self._app.name} puts, reads, lists and deletes objects in "
            f"{' and '.join(self._locations)}{reads} (policy {name})"
        )

    def _remove(self, name: str) -> bool:
        with _translated():
            if is_there := name in json.loads(self._admin.user_list()):
                self._admin.user_remove(access_key=name)
        return is_there


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except FAILURES as error:
        reason = " ".join(str(error).split())[:500]
        for code, variable in REFUSED.items():
            if code in reason:
                raise WrongConfiguration(variable, f"MinIO refuses it: {reason}") from None
        raise Unavailable("object store", reason) from error
