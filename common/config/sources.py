"""Settings for sources, which show pictures by their path, and for the URLs of imgproxy, thumbor and Cloudinary.

The operator writes each source as `SourceFields`. `named_sources` turns the fields into the `Source` objects that the
rest of the service uses.

Terms:
- An origin is the folder, bucket or web server that has a source's files.
- Protections are the watermarks, texts and hiding steps (such as a blur) that all pictures of a source get.
- A cloud is a Cloudinary account that a source imitates.
"""

import os
import re
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote, unquote

from pydantic import BaseModel, Field, SecretStr, field_validator, model_validator

from common.config.peer_access import check_access_settings
from common.config.setting_warnings import warn_once
from common.config.source_building import build_sources, complete_sources, resolve_symlinks
from common.config.source_conflicts import HostUse, check_aliases, check_hosts, check_key_prefixes, check_protections
from common.config.source_fields import HostName, SourceFields, read_sources
from common.config.value_parsing import SecretList
from common.domain.sources.source import DefaultPreset, Source
from common.domain.sources.source_addresses import locate
from common.errors import ImageNotFound, InvalidParameter, InvalidProcessing, WrongConfiguration

if TYPE_CHECKING:
    from gateway.dialects.imgproxy import Config as ImgproxyConfig
    from gateway.dialects.thumbor import Config as ThumborConfig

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
    def _check_imgproxy_presets(cls, value: list[str]) -> list[str]:
        if not value:
            return value
        from gateway.dialects.imgproxy import Config as ImgproxyConfig

        # imgproxy allows `thumb = q:70`, which `parse_value` has split into ["thumb", "=", "q:70"]. Rejoin the parts.
        presets = re.sub(r"\s*=\s*", "=", "\n".join(value)).splitlines()
        ImgproxyConfig(presets=tuple(presets))  # the constructor parses each preset, and raises for a wrong one
        return presets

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
        sources = self._build_sources()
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
        address = self._watermark_address()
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
            locate(self._build_sources(), address, is_signed=True)
        except ImageNotFound:
            return False
        return True

    @cached_property
    def named_sources(self) -> dict[str, Source]:
        """The sources by name, each completed with the facts that depend on the other sources."""
        sources = self._build_sources()
        return complete_sources(sources, self._protective_preset()) if sources else {}

    @cached_property
    def imgproxy(self) -> ImgproxyConfig:
        from gateway.dialects.imgproxy import Config as ImgproxyConfig

        prefix = (self.imgproxy_path_prefix or "").strip("/")
        return ImgproxyConfig(
            keys=tuple(zip(_decode_hex_list(self.imgproxy_key), _decode_hex_list(self.imgproxy_salt), strict=True)),
            encryption_key=b"".join(_decode_hex_list(self.imgproxy_source_url_encryption_key)),
            signature_size=self.imgproxy_signature_size,
            base_url=self.imgproxy_base_url or "",
            presets=tuple(self.imgproxy_presets),
            auto_webp=self.imgproxy_auto_webp,
            auto_avif=self.imgproxy_auto_avif,
            auto_jxl=self.imgproxy_auto_jxl,
            quality=self.imgproxy_quality,
            max_animation_frames=self.imgproxy_max_animation_frames,
            only_presets=self.imgproxy_only_presets,
            enforce_webp=self.imgproxy_enforce_webp,
            ttl_seconds=self.imgproxy_ttl,
            path_prefix=f"{prefix}/" if prefix else "",
            watermark_address=self._watermark_address(),
            watermark_opacity=self.imgproxy_watermark_opacity,
        )

    @cached_property
    def thumbor(self) -> ThumborConfig:
        from gateway.dialects.thumbor import Config as ThumborConfig

        key = self.thumbor_security_key
        return ThumborConfig(key=key.get_secret_value().encode() if key else None, auto_webp=self.thumbor_auto_webp)

    def _protective_preset(self) -> DefaultPreset | None:
        """Returns imgproxy's preset `default` if it has protections, which then apply to every source.

        Raises WrongConfiguration if the protections can't be applied.
        """
        from gateway.dialects.protections import protections_of_preset

        config = self.imgproxy
        preset = DefaultPreset(config.presets, config.base_url, config.watermark_address, config.watermark_opacity)
        try:
            return preset if protections_of_preset(preset) else None
        except (InvalidParameter, InvalidProcessing) as error:
            raise WrongConfiguration(
                "IMGPROXY_PRESETS", f"the preset `default` protects all pictures, but can't be applied: {error.detail}"
            ) from None

    def _build_sources(self) -> list[Source]:
        return build_sources(self.sources, self._account_of)

    def _account_of(self, owner: str) -> str:
        """Returns the account that a source's `owner` names. `Settings` overrides this to look up demo users."""
        return owner

    def _watermark_address(self) -> str:
        """Returns the URL of imgproxy's watermark, or "" if there is none. A path wins over a URL, as in imgproxy."""
        if self.imgproxy_watermark_path:
            path = Path(self.imgproxy_watermark_path).expanduser()
            return f"file://{quote(os.path.abspath(path))}"  # noqa: PTH100 - `resolve` follows links
        return quote(self.imgproxy_watermark_url or "", safe="/:?@[]!$&'()*+,;=%")

    # The next two checks are no validators. `Settings` calls them, because only that class knows the gateway's address,
    # and whether the settings are still incomplete (see `as_draft`).

    def _check_protections(self) -> None:
        check_protections([resolve_symlinks(source) for source in self._build_sources()])

    def _check_hosts(self, gateway_url: str) -> None:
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
