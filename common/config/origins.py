"""Settings for sources, which show pictures by their path, and for the URLs of imgproxy and thumbor."""

from functools import cached_property

from pydantic import BaseModel, Field, SecretStr

from common.domain.source import Source


class OneSource(BaseModel, extra="forbid", frozen=True):
    origin: str | None = None
    public: bool = False
    owner: str | None = None
    key_prefix: str | None = None
    host: str | None = None
    max_age: int = 3600
    fallback: str | None = None
    widths: tuple[int, ...] = ()
    new_per_minute: int = 600
    imgix_token: SecretStr | None = None


class SourceSettings(BaseModel, title="Sources", defer_build=True):
    sources: dict[str, OneSource] = Field({}, description="places whose pictures are shown by their path, at /s/NAME/PATH")
    imgproxy_host: str | None = Field(None, description="host name at whose root imgproxy's URLs are served, beside /imgproxy/")
    thumbor_host: str | None = Field(None, description="host name at whose root thumbor's URLs are served, beside /thumbor/")

    @cached_property
    def named_sources(self) -> dict[str, Source]:
        return {
            name: Source(
                name=name,
                owner=given.owner or f"source:{name}",
                key_prefix=f"{name}/" if given.key_prefix is None else given.key_prefix,
                origin=given.origin,
                public=given.public,
                host=given.host,
                max_age_seconds=given.max_age,
                fallback=given.fallback,
                widths=tuple(sorted(given.widths)),
                new_per_minute=given.new_per_minute,
                imgix_token=given.imgix_token.get_secret_value() if given.imgix_token else None,
            )
            for name, given in self.sources.items()
        }
