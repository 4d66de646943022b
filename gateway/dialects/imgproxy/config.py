"""The operator's settings for imgproxy's URLs."""

from dataclasses import dataclass, field

from gateway.dialects.imgproxy.option_parser import Presets, read_presets


@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    """The settings that this service shares with imgproxy. Raises ValueError for a wrong value."""

    keys: tuple[tuple[bytes, bytes], ...] = field(default=(), repr=False)  # pairs of a signing key and its salt
    encryption_key: bytes = field(default=b"", repr=False)
    signature_size: int = 32  # bytes
    base_url: str = ""
    presets: tuple[str, ...] = ()  # each is `name=options`
    auto_webp: bool = False
    auto_avif: bool = False
    auto_jxl: bool = False
    quality: int = 80
    max_animation_frames: int = 1
    only_presets: bool = False
    enforce_webp: bool = False
    ttl_seconds: int | None = None
    path_prefix: str = ""  # empty, or with a slash at its end only
    watermark_address: str = ""
    watermark_opacity: float = 1
    named_presets: Presets = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if not 1 <= self.signature_size <= 32:
            raise ValueError("the signature's size must be from 1 to 32 bytes")
        if not 1 <= self.quality <= 100:
            raise ValueError("the quality must be from 1 to 100")
        object.__setattr__(self, "named_presets", read_presets(self.presets))
