"""The settings: from environment variables, then `.env`, then `config.yaml`, then defaults.

A secret can also be in a file: `NAME_FILE=/run/secrets/name`. A wrong value raises WrongConfiguration, which names the variable and
never shows the value. With `ENVIRONMENT=production`, development passwords are refused.
"""

import os
import re
from datetime import datetime
from functools import cached_property
from pathlib import Path
from ssl import SSLError
from typing import Any, Literal, Self
from uuid import UUID

from pydantic import Field, SecretStr, ValidationError, field_validator, model_validator
from pydantic_settings import BaseSettings, PydanticBaseSettingsSource, SettingsConfigDict, SettingsError

from common.config.sources import check_authority, config_file, secret_files
from common.domain.link import link_path
from common.domain.processing import Processing, parse
from common.errors import InvalidProcessing, WrongConfiguration
from common.formats import Limits
from common.runtime.tls import trusting

SECRETS = ("postgres_url", "redis_url", "rabbitmq_url", "minio_access_key", "minio_secret_key", "link_keys")
# "development key!" in hex.
DEVELOPMENT_LINK_KEY = "646576656c6f706d656e74206b657921"
# The last was the key in an example for Kubernetes.
DEVELOPMENT_PASSWORDS = (
    "image_processor:image_processor@",
    "guest:guest@",
    "minioadmin",
    DEVELOPMENT_LINK_KEY,
    "0123456789abcdef" * 2,
)
YEAR_SECONDS = 365 * 86_400
_RATE = re.compile(r"[1-9][0-9]{0,8}/(second|minute|hour)")
_ORIGIN = re.compile(r"https?://[A-Za-z0-9.\-\[\]:]+")
_JSON_EXAMPLES = {
    "CORS_ORIGINS": """, as in ["https://app.example.com"]""",
    "PRESETS": """, as in {"thumb": "resize:200x200:fill|format:webp"}""",
}
_LINK_KEYS = re.compile(r"(?:[0-9A-Fa-f]{2}){16,}(?:,(?:[0-9A-Fa-f]{2}){16,})*")
_HOSTS = re.compile(r" *[A-Za-z0-9._-]+ *(?:, *[A-Za-z0-9._-]+ *)*")
_PRESET_NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


class Settings(BaseSettings):
    """The variables have the same names in capitals. Times are in seconds and sizes in bytes, unless the name says otherwise."""

    # .env.example has empty values for settings that have no other default.
    model_config = SettingsConfigDict(
        env_file=".env", env_file_encoding="utf-8", env_ignore_empty=True, extra="ignore", frozen=True
    )

    environment: Literal["development", "production"] = Field(
        "development", description="production refuses the development passwords"
    )
    mode: Literal["distributed", "embedded"] = Field("distributed", description="set by `image-processor standalone`")

    data_dir: Path = Field(Path("data"), description="folder of the embedded mode, for its database, objects and signing key")

    gateway_host: str = Field("127.0.0.1", description="address that the gateway listens on")
    gateway_port: int = Field(3000, ge=1, le=65535, description="port that the gateway listens on")
    gateway_processes: int = Field(1, ge=1, le=256, description="number of processes that share the gateway's port")
    public_url: str | None = Field(
        None, description="the gateway's address for clients, with which links begin; default: http://localhost:GATEWAY_PORT"
    )
    link_keys: SecretStr = Field(
        SecretStr(DEVELOPMENT_LINK_KEY),
        description="keys that sign links: 32 hex digits or more each, separated by commas; the first one signs, all are accepted",
    )
    link_max_age: int = Field(
        2_592_000, ge=0, le=YEAR_SECONDS, description="how many seconds browsers and CDNs may keep a picture that a link shows"
    )
    worker_host: str = Field("127.0.0.1", description="address that the worker's health checks and metrics listen on")
    worker_port: int = Field(
        3001, ge=0, le=65535, description="port of the worker's health checks and metrics; 0 chooses a free one"
    )

    tls_ca_file: Path | None = Field(
        None, description="PEM file with the CAs of the services' certificates; default: the system's CAs"
    )

    postgres_url: SecretStr = Field(
        SecretStr("postgresql://image_processor:image_processor@localhost:5432/image_processor"),
        description="postgresql://USER:PASSWORD@HOST:PORT/DATABASE",
    )
    postgres_pool_size: int = Field(10, ge=1, le=1000, description="maximum number of database connections of one process")
    redis_url: SecretStr = Field(SecretStr("redis://localhost:6379/0"), description="redis:// or rediss://")
    rabbitmq_url: SecretStr = Field(SecretStr("amqp://guest:guest@localhost:5672/"), description="amqp:// or amqps://")

    rabbitmq_declare: bool = Field(
        True, description="create exchanges and queues; false: an operator has imported rabbitmq/definitions.json"
    )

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

    keycloak_url: str = Field(
        "http://localhost:8080", description="Keycloak's address for the gateway, which fetches the realm's keys there"
    )
    keycloak_public_url: str | None = Field(
        None, description="Keycloak's address for clients, which is the issuer in their tokens; default: KEYCLOAK_URL"
    )
    keycloak_realm: str = Field("ImageProcessor", description="Keycloak realm of the users")
    keycloak_client_id: str = Field("api-gateway-client", description="client that tokens must be for (aud or azp)")
    jwks_refresh_seconds: float = Field(300, gt=0, description="how often the gateway fetches the realm's keys")
    jwks_cooldown_seconds: float = Field(10, gt=0, description="shortest time between two fetches of the keys")

    max_upload_bytes: int = Field(10_485_760, ge=1, description="largest picture file that is accepted")
    max_pixels: int = Field(50_000_000, ge=1, description="maximum pixels (width × height) of an upload or a result")
    max_frames: int = Field(300, ge=1, description="maximum frames of an animation")
    max_total_pixels: int = Field(200_000_000, ge=1, description="maximum pixels of all frames of an animation together")
    max_result_bytes: int = Field(104_857_600, ge=1, description="largest file of a result")
    max_stored_bytes: int | None = Field(
        None, ge=1, description="maximum bytes that a caller may have stored, originals and results together; default: no limit"
    )

    max_renditions: int = Field(100, ge=1, le=1000, description="maximum pictures that are made from one upload")

    max_concurrent_uploads: int = Field(
        200,
        ge=1,
        description="maximum uploads at once in a gateway process; one caller gets at most half of them",
    )
    max_connections_bytes: int = Field(
        384 << 20,
        ge=16 << 20,
        description="memory for the requests and unread answers of a gateway process; whoever has most loses connections first",
    )
    max_concurrent_waits: int = Field(
        5000,
        ge=1,
        description="maximum requests that wait (Prefer: wait) in a gateway process; one caller gets at most half of them",
    )
    rate_limit: str = Field("6000/minute", description="maximum requests of a caller, as in 100/second; off: no limit")
    cors_origins: list[str] = Field([], description="web origins whose pages may call the API, as JSON; * allows all")
    presets: dict[str, str] = Field({}, description="names for processings, as JSON; clients write @name")
    presets_only: bool = Field(False, description="refuse every processing that is not a preset; uploads may still name none")

    high_priority_role: str | None = Field(
        None, description="realm role that may use priority=high, as admins may; default: everybody"
    )

    worker_processes: int = Field(
        default_factory=lambda: len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1,
        ge=1,
        le=256,
        description="pictures that a worker renders at once; default: one for each core",
    )
    render_seconds: float = Field(30, gt=0, description="maximum CPU time for rendering one picture")
    render_memory_bytes: int = Field(1 << 30, ge=1 << 28, description="maximum memory for rendering one picture")
    render_tasks_per_child: int = Field(20_000, ge=1, description="pictures after which a render process is replaced")
    render_resident_bytes: int = Field(
        3 << 27, ge=1 << 27, description="a render process that keeps more memory than this after a picture gives it back"
    )

    lease_seconds: float = Field(30, gt=0, description="a worker that has been silent for this long is presumed dead")
    stale_seconds: float = Field(600, gt=0, description="how long a queued image waits before its message is sent again")
    dispatch_interval_seconds: float = Field(
        1, gt=0, description="how often a worker looks for images whose message has to be sent"
    )
    max_attempts: int = Field(5, ge=1, description="attempts after which a picture fails")
    max_outages: int = Field(
        2000, ge=1, description="attempts that may end through no fault of the picture, as by an outage, before it fails"
    )
    shutdown_seconds: float = Field(40, gt=0, description="how long running requests and jobs may take to finish after SIGTERM")
    service_timeout_seconds: float = Field(10, gt=0, description="time limit of one call to a service")

    sweep_interval_seconds: float = Field(
        3600, gt=0, le=YEAR_SECONDS, description="how often one of the workers looks for stored objects that belong to no image"
    )
    sweep_grace_seconds: float = Field(
        3600, gt=0, le=YEAR_SECONDS, description="how long such an object is kept before it is removed"
    )
    measure_interval_seconds: float = Field(15, gt=0, description="how often a worker measures the backlog, for its metrics")
    retention_days: float | None = Field(
        None, gt=0, le=36_500, description="days after the upload when an image is deleted; default: never"
    )

    event_days: float = Field(7, gt=0, le=36_500, description="days for which events are kept")
    webhook_hosts: str | None = Field(
        None,
        description="hosts to which webhooks may go over http or in a private network, separated by commas; default: none",
    )

    otel_exporter_otlp_endpoint: str | None = Field(
        None, description="OpenTelemetry collector for traces, as in http://collector:4318; default: no traces"
    )
    log_level: Literal["debug", "info", "warning", "error"] = Field("info", description="lowest level that is logged")
    log_format: Literal["auto", "json", "text"] = Field("auto", description="with auto, text on a terminal and JSON elsewhere")

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        return (
            init_settings,
            secret_files(settings_cls, env_settings),
            env_settings,
            secret_files(settings_cls, dotenv_settings),
            dotenv_settings,
            config_file(settings_cls),
        )

    @field_validator("tls_ca_file")
    @classmethod
    def _certificates(cls, value: Path | None) -> Path | None:
        """Reads the file now. Later, a wrong file would look as if every service were away."""
        if value is None:
            return None
        try:
            trusting(value)
        except SSLError:
            raise ValueError(f"{value} is not a PEM file of certificates") from None
        except OSError as error:
            raise ValueError(f"cannot read {value}: {error.strerror or error}") from None
        return value

    @field_validator("minio_endpoint", "minio_public_endpoint")
    @classmethod
    def _endpoint(cls, value: str | None) -> str | None:
        if value and "://" in value and not value.startswith(("http://", "https://")):
            raise ValueError("must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
        return value.rstrip("/") if value else None

    @field_validator("rate_limit")
    @classmethod
    def _rate(cls, value: str) -> str:
        if value != "off" and not _RATE.fullmatch(value):
            raise ValueError("must be COUNT/second, COUNT/minute, COUNT/hour or off, as in 6000/minute")
        return value

    @field_validator("cors_origins")
    @classmethod
    def _origins(cls, value: list[str]) -> list[str]:
        for origin in value:
            if origin != "*" and not _ORIGIN.fullmatch(origin):
                raise ValueError("must be origins as a browser sends them, as in https://app.example.com, or *")
        return value

    @field_validator("presets")
    @classmethod
    def _presets(cls, value: dict[str, str]) -> dict[str, str]:
        for name, text in value.items():
            if not _PRESET_NAME.fullmatch(name):
                raise ValueError(f"a preset's name may contain letters, digits, _ and -, unlike {name!r}")
            try:
                parse(text)
            except InvalidProcessing as error:
                raise ValueError(f"{name}: {error.detail}") from None
        return value

    @field_validator("link_keys")
    @classmethod
    def _keys(cls, value: SecretStr) -> SecretStr:
        if not _LINK_KEYS.fullmatch(value.get_secret_value()):
            raise ValueError("must be hex numbers of 32 digits or more, separated by commas, as `openssl rand -hex 32` makes them")
        return value

    @field_validator("webhook_hosts")
    @classmethod
    def _hosts(cls, value: str | None) -> str | None:
        if value and not _HOSTS.fullmatch(value):
            raise ValueError("must be names of hosts, separated by commas, as in localhost,hooks.internal")
        return value

    @field_validator("public_url", "keycloak_url", "keycloak_public_url", "otel_exporter_otlp_endpoint")
    @classmethod
    def _http_url(cls, value: str | None) -> str | None:
        if value and not value.startswith(("http://", "https://")):
            raise ValueError("must begin with http:// or https://")
        return value.rstrip("/") if value else None

    @model_validator(mode="after")
    def _schemes_and_passwords(self) -> Self:
        for name, schemes in (
            ("postgres_url", ("postgresql://", "postgres://")),
            ("redis_url", ("redis://", "rediss://")),
            ("rabbitmq_url", ("amqp://", "amqps://")),
        ):
            value: str = getattr(self, name).get_secret_value()
            if self.mode == "distributed" and not value.startswith(schemes):
                raise WrongConfiguration(name.upper(), f"must begin with {' or '.join(schemes)}")
            check_authority(name.upper(), value)
        if self.environment == "production":
            if self.mode == "embedded":
                raise WrongConfiguration("ENVIRONMENT", "the embedded mode is for development; it does not run in production")
            for name in SECRETS:
                if name.startswith("minio") and self.storage_type != "s3":
                    continue
                if any(default in getattr(self, name).get_secret_value() for default in DEVELOPMENT_PASSWORDS):
                    raise WrongConfiguration(name.upper(), "production refuses the development password; set another")
        return self

    @property
    def issuer(self) -> str:
        return f"{self.keycloak_public_url or self.keycloak_url}/realms/{self.keycloak_realm}"

    @property
    def limits(self) -> Limits:
        return Limits(
            pixels=self.max_pixels,
            frames=self.max_frames,
            total_pixels=self.max_total_pixels,
            result_bytes=self.max_result_bytes,
        )

    @property
    def private_hosts(self) -> frozenset[str]:
        """WEBHOOK_HOSTS."""
        return frozenset(host.strip().lower() for host in (self.webhook_hosts or "").split(",") if host.strip())

    @cached_property
    def signing_keys(self) -> tuple[bytes, ...]:
        return tuple(bytes.fromhex(key) for key in self.link_keys.get_secret_value().split(","))

    def link(self, image_id: UUID, processing: str, expires_at: datetime | None = None) -> str:
        """Returns a link to a picture, by which anybody can see it. `processing`: its canonical text."""
        begin = self.public_url or f"http://localhost:{self.gateway_port}"
        return begin + link_path(self.signing_keys[0], image_id, processing, expires_at)

    @cached_property
    def named_processings(self) -> dict[str, Processing]:
        return {name: parse(text) for name, text in self.presets.items()}

    @property
    def rate(self) -> tuple[int, int] | None:
        """Returns how many requests are allowed in how many seconds, or None for no limit, as in the embedded mode."""
        if self.rate_limit == "off" or self.mode == "embedded":
            return None
        count, _, window = self.rate_limit.partition("/")
        return int(count), {"second": 1, "minute": 60, "hour": 3600}[window]

    @property
    def jwks_url(self) -> str:
        return f"{self.keycloak_url}/realms/{self.keycloak_realm}/protocol/openid-connect/certs"


def load(**overrides: Any) -> Settings:
    """Raises WrongConfiguration, whose text is one line that names the variable."""
    try:
        return Settings(**overrides)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        variable = "_".join(str(part) for part in first["loc"]).upper() or "CONFIGURATION"
        if first["type"].startswith("int_") and variable.endswith("_BYTES"):
            raise WrongConfiguration(variable, "must be a whole number, as in 10485760") from None
        raise WrongConfiguration(variable, first["msg"].removeprefix("Value error, ")) from None
    except WrongConfiguration:
        raise
    except SettingsError as error:
        field = re.search('field "([a-z_]+)"', str(error))
        variable = field[1].upper() if field else "CONFIGURATION"
        raise WrongConfiguration(variable, f"must be JSON{_JSON_EXAMPLES.get(variable, '')}") from None
    except (OSError, ValueError) as error:
        raise WrongConfiguration("CONFIG_FILE", f"config.yaml or .env cannot be read: {error}") from None
