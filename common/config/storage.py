"""Settings for where pictures are stored, and for how long."""

from pathlib import Path
from typing import Literal

from pydantic import BaseModel, Field, SecretStr, field_validator

from common.config.spelling import YEAR_SECONDS


class StorageSettings(BaseModel, title="Storage", defer_build=True):
    storage_type: Literal["s3", "local"] = Field(
        "s3", description="where pictures are stored: in MinIO (s3) or in a folder (local)"
    )
    storage_path: Path = Field(Path("data/blobs"), description="folder of the local storage")
    minio_endpoint: str = Field("localhost:9000", description="HOST:PORT, or https://HOST:PORT for TLS")
    minio_public_endpoint: str | None = Field(
        None,
        description="a proxy that passes only GET and HEAD to MinIO, for download links without a token; default: no such links",
    )
    minio_access_key: SecretStr = Field(SecretStr("minioadmin"), description="MinIO access key")
    minio_secret_key: SecretStr = Field(SecretStr("minioadmin"), description="MinIO secret key")
    minio_region: str = Field("us-east-1", description="MinIO's region")
    sweep_interval_seconds: float = Field(
        3600, gt=0, le=YEAR_SECONDS, description="how often one of the workers looks for stored objects that belong to no image"
    )
    sweep_grace_seconds: float = Field(
        3600, gt=0, le=YEAR_SECONDS, description="how long such an object is kept before it is removed"
    )
    retention_days: float | None = Field(
        None, gt=0, le=36_500, description="days after the upload when an image is deleted; default: never"
    )

    @field_validator("minio_endpoint", "minio_public_endpoint")
    @classmethod
    def _endpoint(cls, value: str | None) -> str | None:
        if value and "://" in value and not value.startswith(("http://", "https://")):
            raise ValueError("must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
        return value.rstrip("/") if value else None
