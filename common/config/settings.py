"""Loads the settings. Environment variables win over `.env`, which wins over `config.yaml` and the defaults.

A secret can also be in a file: `NAME_FILE=/run/secrets/name`. A wrong value raises WrongConfiguration, which names the
variable and never shows the value. With `ENVIRONMENT=production`, development passwords are refused.

`mode` says how the service runs: `distributed` is the full stack, `server` is the command `serve`, and `embedded` is
the command `standalone`. The last two run in one process.

A draft is a set of settings that won't run a service as it is. For example, `serve` loads a draft to learn its data
folder, adds the values that are recorded there, and loads again. A draft skips some checks; see `as_draft`.
"""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime, timedelta
from functools import cached_property
from pathlib import Path
from typing import Any, Self
from uuid import UUID

from pydantic import (
    SecretStr,
    ValidationError,
    ValidationInfo,
    ValidatorFunctionWrapHandler,
    field_validator,
    model_validator,
)
from pydantic_settings import BaseSettings, PydanticBaseSettingsSource, SettingsConfigDict

from common.config.events import EventSettings
from common.config.gateway import GatewaySettings
from common.config.general import GeneralSettings
from common.config.links import DEVELOPMENT_LINK_KEY, LinkSettings
from common.config.login import LoginSettings
from common.config.origin_access import has_only_own_files
from common.config.peer_access import access_variables
from common.config.pictures import PictureSettings
from common.config.service_urls import SCHEMES, check_authority, check_scheme
from common.config.services import BrokerSettings, DatabaseSettings
from common.config.setting_files import (
    ENCODING,
    RELOADABLE_SECRETS,
    check_env_file,
    config_file,
    is_secret,
    secret_files,
    variables_of,
)
from common.config.setting_warnings import warn_of_misspellings, warn_once
from common.config.sources import SourceSettings
from common.config.storage import StorageSettings
from common.config.value_parsing import SECONDS, parse_value
from common.config.worker import WorkerSettings
from common.domain.accounts.demo_accounts import subject_of
from common.domain.delivery.link import link_path
from common.domain.images.retention_rule import Expiring, RetentionRule
from common.errors import WrongConfiguration
from common.runtime.logins import FileSecret
from common.runtime.plugins import load_plugins

DEVELOPMENT_PASSWORDS = (
    "image_processor:image_processor@",
    "guest:guest@",
    "minioadmin",
    DEVELOPMENT_LINK_KEY,
    "MY_SECURE_KEY",  # thumbor's default
    "0123456789abcdef" * 2,  # the key in an example for Kubernetes
)
# Matches the names of imgproxy's settings for S3, which only `serve` reads.
IMGPROXY_BUCKET_SETTINGS = "imgproxy_(use_s3|s3_.*)"
_is_draft = ContextVar("is_draft", default=False)


class Settings(
    GeneralSettings,
    GatewaySettings,
    LoginSettings,
    PictureSettings,
    LinkSettings,
    SourceSettings,
    EventSettings,
    DatabaseSettings,
    BrokerSettings,
    StorageSettings,
    WorkerSettings,
    BaseSettings,
):
    """All groups of settings in one flat object, with the rules that span several groups.

    The variables have the same names in capitals. Times are in seconds and sizes in bytes, unless the name says
    otherwise.
    """

    # env_ignore_empty: `NAME=` means the default, because .env.example lists optional settings that way.
    # enable_decoding: pydantic would accept only JSON for a list, so `parse_value` decodes lists instead.
    model_config = SettingsConfigDict(
        title="Settings",
        env_ignore_empty=True,
        enable_decoding=False,
        extra="ignore",
        dotenv_filtering="only_existing",
        frozen=True,
        defer_build=False,
    )

    def __init__(self, _env_file: str | Path | None = ".env", **values: Any) -> None:
        # After `sudo -u`, the user often may not enter the working folder. Treat that as having no `.env`.
        if _env_file and not os.access(Path(_env_file).expanduser().parent, os.X_OK):
            _env_file = None
        if _env_file:
            check_env_file(_env_file)
        BaseSettings.__init__(self, _env_file=_env_file, _env_file_encoding=ENCODING, **values)

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        """Returns the places that settings come from. An earlier place wins over a later one."""
        warn_of_misspellings(
            frozenset(settings_cls.model_fields), variables_of(env_settings), variables_of(dotenv_settings)
        )
        return (
            init_settings,
            secret_files(settings_cls, env_settings),
            access_variables(settings_cls, env_settings),
            env_settings,
            secret_files(settings_cls, dotenv_settings),
            access_variables(settings_cls, dotenv_settings),
            dotenv_settings,
            config_file(settings_cls, dotenv_settings),
        )

    @field_validator("*", mode="before")
    @classmethod
    def _parse_setting(cls, value: object, info: ValidationInfo) -> object:
        name = info.field_name or ""
        return parse_value(name, cls.model_fields[name].annotation, value)

    @field_validator(*RELOADABLE_SECRETS, mode="wrap")
    @classmethod
    def _remember_secret_file(cls, value: object, validate: ValidatorFunctionWrapHandler) -> object:
        """Keeps a secret linked to its file, so that the file can be read again after the password has changed.

        The other validators return plain text, which would lose that link.
        """
        raw_value = value.get_secret_value() if isinstance(value, SecretStr) else value
        secret = validate(value)
        if secret and isinstance(raw_value, FileSecret):
            return SecretStr(FileSecret.of(secret.get_secret_value(), raw_value.variable, raw_value.read))
        return secret

    @model_validator(mode="after")
    def _check_service_urls(self) -> Self:
        if self.mode == "server":
            return self  # `serve` connects to none of these services
        for name in SCHEMES:
            if not self._uses_secret(name):
                continue
            url = getattr(self, name).get_secret_value()
            if self.mode == "distributed":
                check_scheme(name, url)
            check_authority(name, url)
        return self

    @model_validator(mode="after")
    def _check_production(self) -> Self:
        if self.environment != "production" or _is_draft.get():
            return self
        if self.is_standalone:
            raise WrongConfiguration("ENVIRONMENT", "`standalone` is for development; in production, run `serve`")
        for name in SECRETS:
            if self._uses_secret(name) and self._has_development_password(name):
                raise WrongConfiguration(name.upper(), "production refuses the development password; set another")
        return self

    def _uses_secret(self, name: str) -> bool:
        """Returns whether the value of this secret setting takes effect."""
        if name.startswith("minio"):
            return self.uses_minio_keys
        if self.mode == "server":
            # `serve` uses only the secrets that the operator has set, and none of the services' URLs in SCHEMES.
            # The default link key needs no check here, because `signing_keys` refuses it in every environment.
            return name in self.model_fields_set and name not in SCHEMES
        if name == "rabbitmq_url":
            return self.broker == "rabbitmq"
        return True

    def _has_development_password(self, name: str) -> bool:
        secret: SecretStr | None = getattr(self, name)
        if secret is None:
            return False
        text = secret.get_secret_value()
        if name == "link_keys":
            text = text.lower()  # hex digits are case-insensitive
        return any(password in text for password in DEVELOPMENT_PASSWORDS)

    @model_validator(mode="after")
    def _check_sources_against_service(self) -> Self:
        if _is_draft.get():
            return self
        self._check_hosts(self.base_url)
        for name, source in self.sources.items():
            if has_only_own_files(source, self, self.one_process_dir):
                raise WrongConfiguration(
                    "SOURCES", f"{name}: origin: this service keeps its own files there; choose another place"
                )
        return self

    @model_validator(mode="after")
    def _warn_of_unused(self) -> Self:
        if not _is_draft.get():
            warn_of_unused(self)
        return self

    def retention_rules(self) -> list[RetentionRule]:
        """Returns a rule for each of RETENTION_DAYS and ORIGINAL_RETENTION_DAYS that is set."""
        rules = []
        if keep_for := self.retention.keep_for:
            rules.append(RetentionRule(Expiring.IMAGES, keep_for))
        if days := self.original_retention_days:
            rules.append(RetentionRule.of_originals(timedelta(days=days), self.declared_sources()))
        return rules

    def account_of(self, owner: str) -> str:
        """Returns the account that `owner` names. A demo user's images are stored under their tokens' `sub`."""
        if not self.has_demo_accounts:
            return owner
        return subject_of(owner) or owner

    @property
    def has_demo_accounts(self) -> bool:
        """Whether a demo user's name stands for that user's account.

        That is the case with `standalone`, and with `serve` in a data folder that `standalone` has used.
        """
        if self.mode == "server":
            # `standalone` creates this file, the key with which it signs the demo users' tokens.
            return (self.data_dir / "issuer.pem").exists()
        return self.is_standalone

    @property
    def one_process_dir(self) -> Path | None:
        """The data folder of `serve` and `standalone`, or None for the full stack."""
        return self.data_dir if self.is_one_process else None

    @property
    def has_issuer(self) -> bool:
        """Whether there is an issuer of tokens.

        `serve` has an issuer only if the operator has set one. `standalone` always issues tokens itself.
        """
        if self.api_keys_only:
            return self.is_standalone
        if self.mode == "server":
            return bool(self.oidc_issuer) or "keycloak_url" in self.model_fields_set
        return True

    @cached_property
    def signing_keys(self) -> tuple[bytes, ...]:
        """The keys of links. `serve` refuses the default key, with which anybody could forge a link."""
        if self.mode == "server" and self.link_keys.get_secret_value() == DEVELOPMENT_LINK_KEY:
            raise WrongConfiguration("LINK_KEYS", "set it as the server has it; its data folder has no link key")
        return super().signing_keys

    def link(
        self, image_id: UUID, processing: str, expires_at: datetime | None = None, *, private: bool = False
    ) -> str:
        """Returns a signed link by which anybody can see a picture. `processing` must be in its canonical form."""
        return self.base_url + link_path(self.signing_keys[0], image_id, processing, expires_at, private=private)

    @property
    def rate(self) -> tuple[int, int] | None:
        """Returns how many requests are allowed in how many seconds, or None for no limit."""
        if self.rate_limit == "off":
            return None
        if self.is_standalone and "rate_limit" not in self.model_fields_set:
            return None
        count, _, window = self.rate_limit.partition("/")
        return int(count), int(SECONDS[window])


SECRETS = tuple(name for name, field in Settings.model_fields.items() if is_secret(field.annotation))


@contextmanager
def as_draft() -> Iterator[None]:
    """Marks the settings that are loaded in the block as a draft, which won't run a service.

    A draft skips the checks for production and of the sources' hosts and folders. It also skips the warnings
    of unused settings.
    """
    token = _is_draft.set(True)
    try:
        yield
    finally:
        _is_draft.reset(token)


def load_draft(**overrides: Any) -> Settings:
    """Loads a draft, for a command that adds settings of its own and loads again."""
    with as_draft():
        return load(**overrides)


def load(**overrides: Any) -> Settings:
    """Reads and checks the settings.

    Raises WrongConfiguration, whose text is one line that names the variable.
    """
    load_plugins()  # presets and sources may use the plugins' steps
    try:
        return Settings(**overrides)
    except ValidationError as error:
        first_error = error.errors(include_url=False, include_input=False)[0]
        variable = str(first_error["loc"][0]).upper() if first_error["loc"] else "CONFIGURATION"
        raise WrongConfiguration(variable, first_error["msg"].removeprefix("Value error, ")) from None
    except WrongConfiguration:
        raise
    except (OSError, ValueError) as error:
        raise WrongConfiguration("CONFIG_FILE", f"config.yaml or .env cannot be read: {error}") from None


def warn_of_unused(settings: Settings) -> None:
    """Warns of settings that the operator has changed, but that the mode or another setting turns off."""
    inactive = list(_inactive_settings(settings))
    for name in changed_settings(settings):
        for pattern, reason in inactive:
            if re.fullmatch(pattern, name):
                warn_once(f"{name.upper()} has no effect {reason}.")
                break


def _inactive_settings(settings: Settings) -> Iterator[tuple[str, str]]:
    """Yields a pattern for each group of settings that has no effect, with the reason. The first match counts."""
    yield from _inactive_login_settings(settings)
    if settings.broker != "kafka":
        yield "kafka_.*", "without BROKER=kafka"
    yield from _inactive_storage_settings(settings)


def _inactive_login_settings(settings: Settings) -> Iterator[tuple[str, str]]:
    if settings.is_standalone:
        yield "oidc_.*|jwks_.*|api_keys_only", "with `standalone`"
    elif settings.api_keys_only:
        yield "oidc_.*|keycloak_.*|jwks_.*", "with API_KEYS_ONLY"
    elif not settings.has_issuer:
        yield "oidc_.*|keycloak_.*|jwks_.*", "without OIDC_ISSUER or KEYCLOAK_URL"

    if settings.oidc_issuer:
        yield "keycloak_client_id", "with OIDC_ISSUER"
    else:
        # The four exceptions apply to Keycloak's tokens too.
        yield "oidc_(?!roles_claim|owner_claim|admin_role|required_role).*", "without OIDC_ISSUER"


def _inactive_storage_settings(settings: Settings) -> Iterator[tuple[str, str]]:
    if settings.uses_s3 and not settings.is_one_process:
        yield "storage_path", "without STORAGE_TYPE=local"
    if not settings.uses_s3:
        may_read_buckets = settings.mode == "server" or has_source_in_bucket(settings)
        pattern = "s3_(?!credentials).*" if may_read_buckets else "s3_.*"
        yield pattern, "with local storage"
        if settings.is_one_process:
            yield "minio_(public|upload)_endpoint", "with local storage"

    if settings.mode != "server":
        yield IMGPROXY_BUCKET_SETTINGS, "outside `serve`; set MINIO_ENDPOINT and MINIO_REGION, or the source's fields"


def has_source_in_bucket(settings: Settings) -> bool:
    return any(source.bucket for source in settings.sources.values())


def changed_settings(settings: Settings) -> list[str]:
    """Returns the names of the settings that were set to something other than their default."""
    fields = type(settings).model_fields
    return [name for name in sorted(settings.model_fields_set) if getattr(settings, name) != fields[name].default]
