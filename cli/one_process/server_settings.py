"""Builds the settings of `serve` from four layers. Each layer overrides the ones above it:

1. The defaults of `serve`, such as storage on the local disk, and the link key in the data folder.
2. The object store that the environment variables of imgproxy and AWS describe.
3. The public URL and the object store that the last start recorded in the data folder (see `served_folder`).
4. What the operator has set explicitly: options, environment variables, .env and config.yaml.

A parameter named `configured` is a `Settings` with only layer 4. Its `model_fields_set` names what the operator set.
"""

import os
from pathlib import Path
from typing import Any

from cli.one_process.served_folder import (
    BUCKET_SETTINGS,
    LINK_KEY,
    recorded_settings,
    records_a_bucket,
    stored_link_key,
)
from common.config.settings import Settings, load, load_draft
from common.errors import WrongConfiguration

# The container image sets this environment variable, which gives `serve` defaults that suit a container. Setting
# DATA_DIR and GATEWAY_HOST in the image instead would also affect the other commands.
IN_CONTAINER = "IMAGE_PROCESSOR_CONTAINER"
_CONTAINER_DATA = Path("/data")
_ALL_ADDRESSES = "0.0.0.0"  # noqa: S104 - Docker decides which ports are published
_AWS_VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ROLE_ARN")

# Some of the fields of `Settings`, by name.
Layer = dict[str, Any]


def configured_settings(**options: Any) -> Settings:
    """Returns what the operator has set, without the defaults of `serve`.

    `options` are the command's options, by the names of their settings. Those that are None are ignored.
    """
    overrides = {name: value for name, value in options.items() if value is not None}
    return load_draft(mode="server", **overrides)


def data_folder(configured: Settings) -> Path:
    """Returns the data folder of `serve`: DATA_DIR, whose default in the container image is /data."""
    if os.getenv(IN_CONTAINER) and "data_dir" not in configured.model_fields_set:
        return _CONTAINER_DATA
    return configured.data_dir


def server_settings(configured: Settings) -> Settings:
    """Returns the settings with which `serve` runs.

    Writes nothing. Raises WrongConfiguration.
    """
    return _load_layers(configured, _recorded_layer(configured), _explicit_layer(configured))


def settings_with_recorded_store(configured: Settings) -> Settings:
    """Returns the settings with which another command opens the data folder of `serve`.

    Unlike `server_settings`, it uses the recorded object store even if the operator has set another. Such a command
    may run with the full stack's settings, as `transfer` does, and must still find the folder's own pictures.

    Writes nothing. Raises WrongConfiguration.
    """
    recorded = recorded_settings(data_folder(configured))
    explicit = _explicit_layer(configured)
    explicit["storage_type"] = recorded.get("storage_type", "local")
    if records_a_bucket(recorded):
        # The record omits settings that had their default, so restore that default over the operator's value.
        for name in BUCKET_SETTINGS - {"minio_region"}:
            explicit[name] = recorded.get(name, Settings.model_fields[name].default)
        # Leave an unrecorded region unset, so that AWS_REGION can supply it.
        explicit.pop("minio_region", None)
    return _load_layers(configured, recorded, explicit)


def _load_layers(configured: Settings, recorded: Layer, explicit: Layer) -> Settings:
    """Merges the four layers, and validates the result."""
    data = data_folder(configured)
    folder_key = None if "link_keys" in explicit else stored_link_key(data)
    fixed_paths = {"data_dir": data, "storage_path": data / "blobs"}
    merged = _default_layer(folder_key) | _imgproxy_and_aws_layer(configured) | recorded | explicit | fixed_paths
    try:
        return load(**merged)
    except WrongConfiguration as error:
        # The operator hasn't set LINK_KEYS, so name the file that the invalid key came from.
        if folder_key is not None and error.variable == "LINK_KEYS":
            raise WrongConfiguration("--data", f"{data / LINK_KEY} is damaged; restore it from a backup") from None
        raise


def _default_layer(folder_key: str | None) -> Layer:
    layer: Layer = {"storage_type": "local"}
    if os.getenv(IN_CONTAINER):
        layer["gateway_host"] = _ALL_ADDRESSES
    if folder_key is not None:
        layer["link_keys"] = folder_key
    return layer


def _recorded_layer(configured: Settings) -> Layer:
    """Returns the folder's record, without its object store if the operator has now chosen the local disk."""
    recorded = recorded_settings(data_folder(configured))
    has_chosen_disk = "storage_type" in configured.model_fields_set and configured.files_are_on_this_disk
    if has_chosen_disk:
        return {"public_url": recorded.get("public_url")}
    return recorded


def _explicit_layer(configured: Settings) -> Layer:
    return {name: getattr(configured, name) for name in configured.model_fields_set}


def _imgproxy_and_aws_layer(configured: Settings) -> Layer:
    """Translates the variables of imgproxy and AWS into settings of the object store. Without any, it is empty."""
    endpoint = configured.imgproxy_s3_endpoint or os.getenv("AWS_ENDPOINT_URL_S3") or os.getenv("AWS_ENDPOINT_URL")
    uses_aws = configured.imgproxy_use_s3 or configured.imgproxy_s3_region or any(map(os.getenv, _AWS_VARIABLES))
    if not endpoint and not uses_aws:
        return {}

    layer: Layer = {"minio_endpoint": endpoint or _aws_endpoint(configured)}
    if configured.imgproxy_s3_region:
        layer["minio_region"] = configured.imgproxy_s3_region
    if _needs_aws_credentials(configured):
        layer["s3_credentials"] = "aws"
    return layer


def _needs_aws_credentials(configured: Settings) -> bool:
    """Returns whether to look for credentials as AWS's tools do, instead of using MINIO_ACCESS_KEY or its default."""
    if "minio_access_key" in configured.model_fields_set:
        return False
    # MINIO_ENDPOINT without any access key points to a development MinIO, which accepts the default keys.
    is_development_minio = "minio_endpoint" in configured.model_fields_set and not os.getenv("AWS_ACCESS_KEY_ID")
    return not is_development_minio


def _aws_endpoint(configured: Settings) -> str:
    """Returns the host of Amazon S3 in the configured region, such as `s3.eu-west-1.amazonaws.com`."""
    if "minio_region" in configured.model_fields_set:
        region = configured.minio_region
    else:
        region = configured.imgproxy_s3_region or configured.aws_region
    domain = "amazonaws.com.cn" if region.startswith("cn-") else "amazonaws.com"
    return f"s3.{region}.{domain}"
