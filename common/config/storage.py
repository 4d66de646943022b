"""Settings for where pictures are stored, and for how long.

The store has two roles, RAW for the originals and PROCESSED for the results. Each role has a bucket, or a folder in
one. The settings named MINIO_* apply to any S3 store.

The sweep is the workers' periodic search for stored objects that belong to no image.
"""

import os
import re
from datetime import timedelta
from pathlib import Path
from typing import Literal

from pydantic import BaseModel, Field, SecretStr, field_validator

from common.config.value_parsing import YEAR_SECONDS, AddressingStyle
from common.domain.images.image import TRASH_DAYS, Retention

DEVELOPMENT_KEY = "minioadmin"
DEFAULT_REGION = "us-east-1"
# The roles' names are also the default names of their buckets.
RAW = "raw-images"
PROCESSED = "processed-images"
# Matches an endpoint at AWS, such as `s3.eu-west-1.amazonaws.com`.
_AWS_ENDPOINT = re.compile(r"(?:https?://)?(?:[\w.-]+\.)?s3[\w.-]*\.amazonaws\.com(?:\.cn)?(?::443)?/?")
# Captures `eu-west-1` in that endpoint.
_AWS_REGION = re.compile(r"[.-]([a-z]{2}(?:-[a-z]+)+-[0-9])\.(?:vpce\.)?amazonaws")
# Matches the endpoints of other public providers, which people copy without `https://`. With a port other than 443,
# an endpoint doesn't match, because the operator may mean plain HTTP.
_OTHER_PROVIDER_ENDPOINT = re.compile(
    r"(?:[\w-]+\.)*(?:storage\.googleapis\.com|r2\.cloudflarestorage\.com|digitaloceanspaces\.com|backblazeb2\.com|wasabisys\.com"
    r"|linodeobjects\.com|scw\.cloud|your-objectstorage\.com|cloud\.ovh\.(?:net|us)|vultrobjects\.com|exo\.io|aliyuncs\.com"
    r"|myqcloud\.com|oraclecloud\.com|appdomain\.cloud|storjshare\.io|tigris\.dev|t3\.storage\.dev|yandexcloud\.net"
    r"|ionoscloud\.com|contabostorage\.com|storage\.railway\.app)(?::443)?/?",
    re.IGNORECASE,
)
# Finds the hyphen that turns `s3-eu-west-1.amazonaws.com` into `s3.eu-west-1.amazonaws.com` when it becomes a dot.
# The SDK doesn't recognize the region after a hyphen, and would add the region to the host a second time.
_AWS_DASHED_REGION = re.compile(r"^(https?://s3)-(?!us-gov-west-1)(?=[a-z]{2}(?:-[a-z]+)+-[0-9]\.amazonaws\.com)")
# A bucket's name has no dot beside a dot or a hyphen, and isn't an IP address.
_BUCKET_NAME = re.compile(r"(?!.*(?:\.\.|\.-|-\.))(?![0-9]+(?:\.[0-9]+){3}$)[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")


def is_on_this_disk(storage_type: str) -> bool:
    """Returns whether that kind of store keeps its files in STORAGE_PATH, where other machines can't read them."""
    return storage_type == "local"


def _needs_tls(endpoint: str) -> bool:
    """Returns whether the endpoint belongs to AWS or to another public provider."""
    return bool(_AWS_ENDPOINT.fullmatch(endpoint) or _OTHER_PROVIDER_ENDPOINT.fullmatch(endpoint))


class StorageSettings(BaseModel, title="Storage", defer_build=True):
    storage_type: Literal["s3", "local"] = Field(
        "s3", description="where pictures are stored: in MinIO or another S3 store (s3), or in a folder (local)"
    )
    storage_path: Path = Field(Path("data/blobs"), description="folder of the local storage")
    minio_endpoint: str = Field(
        "localhost:9000", description="HOST:PORT, or https://HOST:PORT for TLS; for AWS, s3.REGION.amazonaws.com"
    )
    minio_public_endpoint: str | None = Field(
        None,
        description="address from which clients download straight from the store, without a token. For MinIO, it must "
        "be a proxy that passes only GET and HEAD; default: downloads go through the gateway",
    )
    minio_upload_endpoint: str | None = Field(
        None,
        description="where clients send direct uploads. Give the store's address, or the word proxy if nginx at "
        "PUBLIC_URL passes them to the store; by default, or with off, they go to the gateway",
    )
    minio_access_key: SecretStr = Field(SecretStr(DEVELOPMENT_KEY), description="MinIO access key")
    minio_secret_key: SecretStr = Field(SecretStr(DEVELOPMENT_KEY), description="MinIO secret key")
    minio_region: str = Field(
        DEFAULT_REGION, description="the buckets' region; on AWS, the endpoint or AWS_REGION can name it"
    )
    s3_credentials: Literal["auto", "keys", "aws"] = Field(
        "auto",
        description="how to log in to the store: keys uses MINIO_ACCESS_KEY and MINIO_SECRET_KEY, and aws uses AWS's "
        "chain of credentials. auto chooses aws if the endpoint is at AWS and no keys are set",
    )
    s3_addressing_style: AddressingStyle = Field(
        "auto",
        description="where URLs name the bucket, also for sources and `import`: in the path, or in the host name "
        "(virtual). auto chooses virtual for AWS, Alibaba, Tigris and Tencent COS",
    )
    s3_bucket_name: str | None = Field(None, description="one bucket for originals and results; default: two buckets")
    s3_raw_bucket: str | None = Field(
        None, description="bucket of the originals; default: S3_BUCKET_NAME, or raw-images"
    )
    s3_processed_bucket: str | None = Field(
        None, description="bucket of the results; default: S3_BUCKET_NAME, or processed-images"
    )
    s3_prefix: str | None = Field(
        None, description="folder in the buckets that holds all of this installation; default: none"
    )
    imgproxy_use_s3: bool = Field(
        False,
        description="look for buckets at AWS, unless another setting names an endpoint; `serve` reads this setting of "
        "imgproxy's too",
    )
    imgproxy_s3_endpoint: str | None = Field(
        None,
        description="the store's address for `serve` if MINIO_ENDPOINT isn't set; it logs in with AWS's credentials",
    )
    imgproxy_s3_region: str | None = Field(
        None, description="the buckets' region for `serve` if MINIO_REGION isn't set"
    )
    sweep_interval_seconds: float = Field(
        3600,
        gt=0,
        le=YEAR_SECONDS,
        description="how often one of the workers looks for stored objects that belong to no image. Unless you set "
        "it, it grows with the library, to 19 hours for a million pictures",
    )
    sweep_grace_seconds: float = Field(
        3600,
        gt=0,
        le=YEAR_SECONDS,
        description="how long an object that belongs to no image is kept, because its upload may still be running",
    )
    retention_days: float | None = Field(
        None,
        gt=0,
        le=36_500,
        description="days after the upload when an image is deleted; default: never. A new or shorter time applies "
        "after a day. Give all workers the same value",
    )
    original_retention_days: float | None = Field(
        None,
        gt=0,
        le=36_500,
        description="days after the upload when an original is deleted, while its results stay; default: never. A new "
        "or shorter time applies after a day. Give all workers the same value, and the gateways' SOURCES",
    )
    trash_days: float = Field(
        TRASH_DAYS,
        gt=0,
        le=36_500,
        description="days until a trashed image, or an original that the sweep has set aside, is deleted; give "
        "gateways and workers the same value",
    )

    @field_validator("minio_upload_endpoint")
    @classmethod
    def _normalize_upload_endpoint(cls, value: str | None) -> str | None:
        endpoint = (value or "").lower()
        is_turned_off = endpoint in ("off", "false", "no", "none")
        return None if is_turned_off else endpoint

    @field_validator("minio_endpoint", "minio_public_endpoint", "minio_upload_endpoint", "imgproxy_s3_endpoint")
    @classmethod
    def _normalize_store_endpoint(cls, value: str | None) -> str | None:
        if not value:
            return None
        has_scheme = "://" in value
        if has_scheme and not value.startswith(("http://", "https://")):
            raise ValueError("must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
        if not has_scheme and _needs_tls(value):
            value = f"https://{value}"
        return _AWS_DASHED_REGION.sub(r"\1.", value).rstrip("/")

    @field_validator("s3_bucket_name", "s3_raw_bucket", "s3_processed_bucket")
    @classmethod
    def _normalize_bucket_name(cls, value: str | None) -> str | None:
        if not value:
            return None
        name = value.removeprefix("s3://").removeprefix("arn:aws:s3:::").rstrip("/")
        if not _BUCKET_NAME.fullmatch(name):
            raise ValueError(
                "must be 3 to 63 small letters, digits, dots and hyphens, as in my-pictures; a folder goes in S3_PREFIX"
            )
        return name

    @field_validator("s3_prefix")
    @classmethod
    def _normalize_s3_prefix(cls, value: str | None) -> str | None:
        folders = [folder for folder in (value or "").split("/") if folder]
        if any(folder in (".", "..") or not folder.isprintable() for folder in folders):
            raise ValueError("must be names of folders, as in shop/production")
        return "/".join(folders) + "/" if folders else None

    @property
    def retention(self) -> Retention:
        keep_for = timedelta(days=self.retention_days) if self.retention_days else None
        return Retention(trash_for=timedelta(days=self.trash_days), keep_for=keep_for)

    @property
    def s3_locations(self) -> dict[str, tuple[str, str]]:
        """Returns the bucket and the prefix of the originals and of the results.

        A bucket that the operator has named may hold other data, which the sweep would delete as belonging to no image.
        So in such a bucket, the service uses only a folder that is named after the role. For example,
        S3_BUCKET_NAME=shop puts the originals at ("shop", "raw-images/").
        """
        buckets = {
            RAW: self.s3_raw_bucket or self.s3_bucket_name or RAW,
            PROCESSED: self.s3_processed_bucket or self.s3_bucket_name or PROCESSED,
        }
        roles_share_bucket = buckets[RAW] == buckets[PROCESSED]
        locations = {}
        for role, bucket in buckets.items():
            prefix = self.s3_prefix or ""
            is_named_by_operator = bucket != role
            if roles_share_bucket or is_named_by_operator:
                prefix += f"{role}/"
            locations[role] = (bucket, prefix)
        return locations

    # Other code reads the next three properties instead of `storage_type`, so that it needn't know the kinds of store.

    @property
    def files_are_on_this_disk(self) -> bool:
        return is_on_this_disk(self.storage_type)

    @property
    def uses_s3(self) -> bool:
        """Whether the store is reached at MINIO_ENDPOINT, so that the settings MINIO_* and S3_* apply."""
        return self.storage_type == "s3"

    @property
    def missing_files_may_return(self) -> bool:
        """Whether the store may report a stored file as missing, as a cluster does while some nodes are down."""
        return not self.files_are_on_this_disk

    def location_of(self, role: str) -> str:
        """Returns where an operator finds the files of RAW or PROCESSED. An object's key can be appended to it."""
        if self.files_are_on_this_disk:
            return f"{self.storage_path.absolute() / role}/"
        bucket, prefix = self.s3_locations[role]
        return f"s3://{bucket}/{prefix}"

    @property
    def is_aws(self) -> bool:
        return bool(_AWS_ENDPOINT.fullmatch(self.minio_endpoint))

    @property
    def uses_minio_keys(self) -> bool:
        """Whether the service logs in with MINIO_ACCESS_KEY and MINIO_SECRET_KEY, and not with AWS's credentials."""
        if not self.uses_s3:
            return False
        if self.s3_credentials != "auto":
            return self.s3_credentials == "keys"
        has_keys = self.minio_access_key.get_secret_value() != DEVELOPMENT_KEY
        return has_keys or not self.is_aws

    @property
    def s3_region(self) -> str:
        """The buckets' region: MINIO_REGION if it is set, or else the one that the endpoint or AWS_REGION names."""
        if "minio_region" in self.model_fields_set:
            return self.minio_region
        if self.uses_minio_keys and not self.is_aws:
            return self.minio_region  # the default, because AWS's variables don't concern this store
        region_match = _AWS_REGION.search(self.minio_endpoint)
        return region_match[1] if region_match else self.aws_region

    @property
    def aws_region(self) -> str:
        """The region that AWS's own variables name, or the default."""
        return os.getenv("AWS_REGION") or os.getenv("AWS_DEFAULT_REGION") or DEFAULT_REGION
