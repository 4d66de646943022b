"""Reads the settings for imgproxy's URLs."""

from common.config.sources import SourceSettings
from common.domain.sources.source import DefaultPreset
from common.errors import InvalidParameter, InvalidProcessing, WrongConfiguration
from gateway.dialects.imgproxy import Config
from gateway.dialects.imgproxy.option_parser import read_presets
from gateway.dialects.protections import protections_of_preset


def imgproxy_config(settings: SourceSettings) -> Config:
    prefix = (settings.imgproxy_path_prefix or "").strip("/")
    return Config(
        keys=settings.imgproxy_keys_and_salts,
        encryption_key=settings.imgproxy_encryption_key,
        signature_size=settings.imgproxy_signature_size,
        base_url=settings.imgproxy_base_url or "",
        presets=tuple(settings.imgproxy_presets),
        auto_webp=settings.imgproxy_auto_webp,
        auto_avif=settings.imgproxy_auto_avif,
        auto_jxl=settings.imgproxy_auto_jxl,
        quality=settings.imgproxy_quality,
        max_animation_frames=settings.imgproxy_max_animation_frames,
        only_presets=settings.imgproxy_only_presets,
        enforce_webp=settings.imgproxy_enforce_webp,
        ttl_seconds=settings.imgproxy_ttl,
        path_prefix=f"{prefix}/" if prefix else "",
        watermark_address=settings.imgproxy_watermark_address,
        watermark_opacity=settings.imgproxy_watermark_opacity,
    )


def check_presets(settings: SourceSettings) -> None:
    """Raises WrongConfiguration if a preset can't be read, or if `default` can't protect the sources."""
    try:
        read_presets(tuple(settings.imgproxy_presets))
    except ValueError as error:
        raise WrongConfiguration("IMGPROXY_PRESETS", str(error)) from None
    try:
        protective_preset(settings)
    except (InvalidParameter, InvalidProcessing) as error:
        raise WrongConfiguration(
            "IMGPROXY_PRESETS", f"the preset `default` protects all pictures, but can't be applied: {error.detail}"
        ) from None


def protective_preset(settings: SourceSettings) -> DefaultPreset | None:
    """Returns the preset `default` if it has protections, which then apply to every source, and there are sources."""
    if not settings.sources:
        return None
    config = imgproxy_config(settings)
    preset = DefaultPreset(config.presets, config.base_url, config.watermark_address, config.watermark_opacity)
    return preset if protections_of_preset(preset) else None
