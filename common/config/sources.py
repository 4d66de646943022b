"""Reads settings from other places than environment variables: from files with one secret each, and from `config.yaml`."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import get_args

import yaml
from pydantic import SecretStr
from pydantic_settings import (
    BaseSettings,
    EnvSettingsSource,
    InitSettingsSource,
    PydanticBaseSettingsSource,
    YamlConfigSettingsSource,
)

from common.errors import WrongConfiguration

# One or several hosts, each with or without a port.
_HOST = r"(?:\[[0-9A-Fa-f:.]+\]|[^:@,\[\]]*)(?::[0-9]{1,5})?"
_AUTHORITY = re.compile(rf"(?:.*@)?{_HOST}(?:,{_HOST})*", re.DOTALL)


def check_authority(variable: str, url: str) -> None:
    """Raises WrongConfiguration if the URL's host or port is malformed. Libraries would show the wrong part, which may belong to a
    password."""
    if not _AUTHORITY.fullmatch(re.split("[/?#]", url.partition("://")[2])[0]):
        raise WrongConfiguration(variable, "has a malformed host or port; in a password write %2F for / and %23 for #")


def secret_files(settings_cls: type[BaseSettings], variables: PydanticBaseSettingsSource) -> InitSettingsSource:
    """Reads secrets from the files that `NAME_FILE` names, as containers mount them. Ignores a newline at the end."""
    given: Mapping[str, str | None] = variables.env_vars if isinstance(variables, EnvSettingsSource) else {}
    secrets = {}
    for name, field in settings_cls.model_fields.items():
        path = given.get(f"{name}_file")
        if SecretStr not in (field.annotation, *get_args(field.annotation)) or not path:
            continue
        if name in given:
            raise WrongConfiguration(f"{name.upper()}_FILE", f"set this or {name.upper()}, not both")
        try:
            secrets[name] = Path(path).read_text(encoding="utf-8").rstrip("\r\n")
        except (OSError, UnicodeDecodeError) as error:
            raise WrongConfiguration(f"{name.upper()}_FILE", f"cannot read {path}: {error}") from None
    return InitSettingsSource(settings_cls, init_kwargs=secrets)


def config_file(settings_cls: type[BaseSettings]) -> YamlConfigSettingsSource:
    """Reads `config.yaml` if it exists, or the file that `CONFIG_FILE` names, which has to exist."""
    named = os.environ.get("CONFIG_FILE")
    if named and not Path(named).is_file():
        raise WrongConfiguration("CONFIG_FILE", f"there is no file {named}")
    path = named or "config.yaml"
    try:
        source = YamlConfigSettingsSource(settings_cls, yaml_file=path)
    except yaml.YAMLError as error:
        place = getattr(error, "problem_mark", None)
        raise WrongConfiguration(
            "CONFIG_FILE", f"{path} is not valid YAML" + (f", see line {place.line + 1}" if place else "")
        ) from None
    except (TypeError, ValueError):
        raise WrongConfiguration("CONFIG_FILE", f"{path} must be lines of NAME: VALUE; see config.example.yaml") from None
    for name in source.yaml_data:
        if name not in settings_cls.model_fields:
            raise WrongConfiguration(str(name), "there is no such setting; see config.example.yaml")
    # An empty value means the default.
    source.init_kwargs = {name: value for name, value in source.yaml_data.items() if value is not None}
    return source
