"""Settings for what every program needs."""

from pathlib import Path
from ssl import SSLError
from typing import Literal

from pydantic import BaseModel, Field, field_validator

from common.config.value_parsing import WebAddress
from common.runtime.connections import trusting


class GeneralSettings(BaseModel, title="General", defer_build=True):
    environment: Literal["development", "production"] = Field(
        "development",
        description="development or production; in production, the programs refuse to start with a development "
        "password",
    )
    mode: Literal["distributed", "embedded", "server"] = Field(
        "distributed", description="set by `standalone` and `serve`"
    )
    data_dir: Path = Field(
        Path("data"), description="folder of `standalone` and `serve`, for the database, objects and signing key"
    )
    tls_ca_file: Path | None = Field(
        None, description="PEM file with the CAs of the services' certificates; default: the system's CAs"
    )
    shutdown_seconds: float = Field(
        40, gt=0, description="how long running requests and jobs may take to finish after SIGTERM"
    )
    service_timeout_seconds: float = Field(10, gt=0, description="timeout for one call to a service")
    otel_exporter_otlp_endpoint: WebAddress | None = Field(
        None, description="OpenTelemetry collector for traces, as in http://collector:4318; default: no traces"
    )
    log_level: Literal["debug", "info", "warning", "error"] = Field("info", description="lowest level that is logged")
    log_format: Literal["auto", "json", "text"] = Field(
        "auto", description="json, text or auto; auto writes text on a terminal, and JSON elsewhere"
    )

    @property
    def is_one_process(self) -> bool:
        """Whether the database is in DATA_DIR, and the queue and the cache in memory."""
        return self.mode != "distributed"

    @property
    def is_standalone(self) -> bool:
        """Whether this is the one-process mode for trying things out, which listens on loopback and has demo users."""
        return self.mode == "embedded"

    @field_validator("tls_ca_file")
    @classmethod
    def _certificates(cls, value: Path | None) -> Path | None:
        """Reads the file now.

        Later, a wrong file would look as if every service were unavailable.
        """
        if value is None:
            return None
        try:
            trusting(value)
        except SSLError:
            raise ValueError(f"{value} is not a PEM file of certificates") from None
        except OSError as error:
            raise ValueError(f"cannot read {value}: {error.strerror or error}") from None
        return value
