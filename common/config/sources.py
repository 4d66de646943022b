"""Settings for sources, which show pictures by their path, and for the URLs of imgproxy, thumbor and Cloudinary.

The operator writes each source as `SourceFields`. `declared_sources` turns the fields into `Source` objects. The
values that are written in a dialect of URL are checked and read in gateway/url_settings/.

Terms:
- An origin is the folder, bucket or web server that has a source's files.
- Protections are the watermarks, texts and hiding steps (such as a blur) that all pictures of a source get.
- A cloud is a Cloudinary account that a source imitates.
"""

import os
import re
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote, unquote

from pydantic import BaseModel, Field, SecretStr, field_validator, model_validator

from common.config.peer_access import check_access_settings
from common.config.setting_warnings import warn_once
from common.config.source_building import build_sources
from common.config.source_conflicts import HostUse, check_aliases, check_hosts, check_key_prefixes
from common.config.source_fields import HostName, SourceFields, read_sources
from common.config.value_parsing import SecretList
from common.domain.sources.source import Source
from common.domain.sources.source_addresses import locate
from common.errors import ImageNotFound, WrongConfiguration

# Matches `a1b2,c3d4`.
_HEX_LIST = re.compile(r"(?:[0-9A-Fa-f]{2})+(?:,(?:[0-9A-Fa-f]{2})+)*")
# Matches 16, 24 or 32 bytes in hex.
_AES_KEY = re.compile("[0-9a-f]{32}([0-9a-f]{16}){0,2}", re.IGNORECASE)
_MIN_CLOUD_SECRET_LENGTH = 16


class SourceSettings(BaseModel, title="Sources", defer_build=True):
    sources: dict[str, SourceFields] = Field(
        {},
        description="folders, buckets and web servers whose pictures are shown at /s/NAME/PATH. Write NAME=ORIGIN, or "
        "give each name its fields in JSON or YAML. SOURCES_FILE can name a file with the JSON",
    )
    imgproxy_host: HostName | None = Field(
        None, description="host name at which imgproxy's URLs work without the prefix /imgproxy/"
    )
    imgproxy_key: SecretList | None = Field(None, description="keys that sign imgproxy's URLs, in hex")
    imgproxy_salt: SecretList | None = Field(None, description="a salt for each key in IMGPROXY_KEY, in hex")
    imgproxy_source_url_encryption_key: SecretStr | None = Field(
        None, description="key for the addresses after /enc/ in imgproxy's URLs, in hex; those URLs must be signed"
    )
    imgproxy_signature_size: int = Field(
        32, ge=1, le=32, description="how many bytes of the signature imgproxy's URLs have"
    )
    imgproxy_base_url: str | None = Field(
        None, description="prefix that is put before the picture's address in imgproxy's URLs"
    )
    imgproxy_presets: list[str] = Field(
        [], description="imgproxy's presets, as in thumb=rs:fill:200:200/q:70,sharp=sh:0.7"
    )
    imgproxy_auto_webp: bool = Field(
        False, description="imgproxy's URLs without a format give WebP to browsers that accept it"
    )
    imgproxy_auto_avif: bool = Field(
        False, description="imgproxy's URLs without a format give AVIF to browsers that accept it"
    )
    imgproxy_auto_jxl: bool = Field(
        False, description="imgproxy's URLs without a format give JPEG XL to browsers that accept it"
    )
    imgproxy_quality: int = Field(80, ge=1, le=100, description="quality for imgproxy's URLs that name none")
    imgproxy_max_animation_frames: int = Field(
        1, ge=1, description="above 1, imgproxy's URLs keep all frames of an animation; with 1, only the first"
    )
    imgproxy_enforce_webp: bool = Field(
        False, description="imgproxy's URLs give WebP to browsers that accept it, even if they ask for JPEG, PNG or GIF"
    )
    imgproxy_only_presets: bool = Field(
        False,
        description="imgproxy's URLs have presets in place of options, as in /thumb:sharp/; "
        "unsigned URLs of every dialect must name a preset",
    )
    imgproxy_ttl: int | None = Field(
        None,
        ge=0,
        le=2**31,
        description="seconds for which caches keep the pictures of imgproxy's URLs; default: the source's max_age",
    )
    imgproxy_path_prefix: str | None = Field(
        None, description="path that may come before the signature in imgproxy's URLs"
    )
    imgproxy_watermark_path: str | None = Field(
        None, description="file that imgproxy's `wm` draws; it must be in a source's folder"
    )
    imgproxy_watermark_url: str | None = Field(
        None,
        description="address of the picture that imgproxy's `wm` draws, in place of a file; it must be under a "
        "source's origin",
    )
    imgproxy_watermark_opacity: float = Field(1, gt=0, le=1, description="factor for the opacity of imgproxy's `wm`")
    thumbor_host: HostName | None = Field(
        None, description="host name at which thumbor's URLs work without the prefix /thumbor/"
    )
    thumbor_security_key: SecretStr | None = Field(None, description="key that signs thumbor's URLs")
    thumbor_auto_webp: bool = Field(
        False, description="thumbor's URLs without a format give WebP to browsers that accept it"
    )
    cloudinary_host: HostName | None = Field(
        None, description="host name at which Cloudinary's API and URLs work without the prefix /cloudinary/"
    )

    @model_validator(mode="before")
    @classmethod
    def _parse_sources(cls, values: dict[str, Any]) -> dict[str, Any]:
        if "sources" not in values:
            return values
        sources = read_sources(values["sources"])
        public_origins = {name: fields.address for name, fields in sources.items() if fields.public}
        check_access_settings(values, sources, public_origins)
        return values | {"sources": sources}

    @field_validator("imgproxy_key", "imgproxy_salt")
    @classmethod
    def _check_hex_list(cls, value: SecretStr | None) -> SecretStr | None:
        if value and not _HEX_LIST.fullmatch(value.get_secret_value()):
            raise ValueError("must be hex numbers with an even number of digits, separated by commas")
        return value or None

    @field_validator("imgproxy_source_url_encryption_key")
    @classmethod
    def _check_aes_key(cls, value: SecretStr | None) -> SecretStr | None:
        if value and not _AES_KEY.fullmatch(value.get_secret_value()):
            raise ValueError("must be 16, 24 or 32 bytes in hex, as from `openssl rand -hex 32`")
        return value or None

    @field_validator("imgproxy_path_prefix")
    @classmethod
    def _check_path_prefix(cls, value: str | None) -> str | None:
        if value and not re.fullmatch(r"[A-Za-z0-9_.~%@+=,/-]+", value):
            raise ValueError("must be a path as it stands in URLs, such as /images")
        return value

    @field_validator("imgproxy_presets", mode="before")
    @classmethod
    def _flatten_imgproxy_presets(cls, value: object) -> object:
        """Accepts a mapping of names to options, as YAML gives it."""
        if isinstance(value, dict):
            return [f"{name}={options}" for name, options in value.items()]
        return value

    @field_validator("imgproxy_presets")
    @classmethod
    def _rejoin_imgproxy_presets(cls, value: list[str]) -> list[str]:
        # imgproxy allows `thumb = q:70`, which `parse_value` has split into ["thumb", "=", "q:70"]. Rejoin the parts.
        return re.sub(r"\s*=\s*", "=", "\n".join(value)).splitlines()

    @model_validator(mode="after")
    def _check_salt_count(self) -> Self:
        keys = _decode_hex_list(self.imgproxy_key)
        salts = _decode_hex_list(self.imgproxy_salt)
        if len(keys) != len(salts):
            raise WrongConfiguration(
                "IMGPROXY_SALT", f"give one for each of IMGPROXY_KEY: {len(keys)}, not {len(salts)}"
            )
        return self

    @model_validator(mode="after")
    def _check_source_conflicts(self) -> Self:
        sources = self.declared_sources()
        # A source without `owner` has an account of its own, so its keys can't overlap with another's.
        check_key_prefixes([source for source in sources if self.sources[source.name].owner and source.origin])
        check_aliases(self.sources)
        self._check_clouds(sources)
        return self

    def _check_clouds(self, sources: list[Source]) -> None:
        """Checks that no two sources have the same Cloudinary cloud, and warns of weak or useless settings."""
        clouds = {source.name: source.cloud for source in sources if source.cloud}
        last_source_by_cloud = {cloud.name.lower(): name for name, cloud in clouds.items()}
        for name, cloud in clouds.items():
            last_source = last_source_by_cloud[cloud.name.lower()]
            if last_source != name:
                raise WrongConfiguration(
                    "SOURCES", f"{name}: cloudinary_url: {last_source} has the same cloud; keep one"
                )
            if len(cloud.api_secret) < _MIN_CLOUD_SECRET_LENGTH:
                warn_once(
                    f"SOURCES: {name}: cloudinary_url: its secret is so short that a stranger may guess it. "
                    "Use your real one."
                )
        if self.cloudinary_host and not clouds:
            warn_once("CLOUDINARY_HOST has no effect without a source that has cloudinary_url.")

    def warn_of_unusable_watermark(self) -> None:
        """Logs why imgproxy's `wm` wouldn't work.

        These are only warnings, because a deployment that never uses `wm` may still have the variables.
        This is no validator, because a command may add the watermark's source after it has loaded the settings.
        The gateway calls it when all sources are known.
        """
        address = self.imgproxy_watermark_address
        if self.imgproxy_watermark_path and self.imgproxy_watermark_url:
            warn_once("IMGPROXY_WATERMARK_URL has no effect with IMGPROXY_WATERMARK_PATH.")
        if not address and self.imgproxy_watermark_opacity != 1:
            warn_once(
                "IMGPROXY_WATERMARK_OPACITY has no effect without IMGPROXY_WATERMARK_PATH or IMGPROXY_WATERMARK_URL."
            )
        if address and not self._is_in_a_source(address):
            variable = "IMGPROXY_WATERMARK_PATH" if self.imgproxy_watermark_path else "IMGPROXY_WATERMARK_URL"
            warn_once(
                f"{variable} isn't under any source's origin, so URLs with `wm` are refused. "
                "Put the picture into a source, or add a source for it."
            )

    def _is_in_a_source(self, address: str) -> bool:
        if address.startswith("file://"):
            # Compare the folders directly. `locate` would take a file outside every origin for a path in some source.
            path = unquote(address.removeprefix("file://"))
            return any(path.startswith(fields.address) for fields in self.sources.values() if fields.address)
        try:
            locate(self.declared_sources(), address, is_signed=True)
        except ImageNotFound:
            return False
        return True

    def declared_sources(self) -> list[Source]:
        """Returns each source as its own fields describe it.

        These don't say what is protected or private. To serve pictures, use `served_sources` in gateway/url_settings/.
        """
        return build_sources(self.sources, self.account_of)

    @property
    def imgproxy_keys_and_salts(self) -> tuple[tuple[bytes, bytes], ...]:
        return tuple(zip(_decode_hex_list(self.imgproxy_key), _decode_hex_list(self.imgproxy_salt), strict=True))

    @property
    def imgproxy_encryption_key(self) -> bytes:
        return b"".join(_decode_hex_list(self.imgproxy_source_url_encryption_key))

    def account_of(self, owner: str) -> str:
        """Returns the account that a source's `owner` names. `Settings` overrides this to look up demo users."""
        return owner

    @property
    def imgproxy_watermark_address(self) -> str:
        """The URL of imgproxy's watermark, or "" if there is none. A path wins over a URL, as in imgproxy."""
        if self.imgproxy_watermark_path:
            path = Path(self.imgproxy_watermark_path).expanduser()
            return f"file://{quote(os.path.abspath(path))}"  # noqa: PTH100 - `resolve` follows links
        return quote(self.imgproxy_watermark_url or "", safe="/:?@[]!$&'()*+,;=%")

    def _check_hosts(self, gateway_url: str) -> None:
        """This is no validator, because only `Settings` knows the gateway's address, and whether it is a draft."""
        uses = [
            HostUse(self.imgproxy_host, "imgproxy's URLs", "IMGPROXY_HOST"),
            HostUse(self.thumbor_host, "thumbor's URLs", "THUMBOR_HOST"),
            HostUse(self.cloudinary_host, "Cloudinary's API and URLs", "CLOUDINARY_HOST"),
        ]
        for name, fields in self.sources.items():
            uses.append(HostUse(fields.host, f"the source {name}", "SOURCES", message_prefix=f"{name}: host: "))
        check_hosts(uses, self.sources, gateway_url)


def _decode_hex_list(hex_list: SecretStr | None) -> list[bytes]:
    if not hex_list:
        return []
    return [bytes.fromhex(item) for item in hex_list.get_secret_value().split(",")]
