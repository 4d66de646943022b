"""Parses `config.yaml`.

Only installations that have one import this, and the library.
"""

import re
from pathlib import Path

import yaml

from common.errors import WrongConfiguration


class _RepeatedKey(Exception):
    """A mapping has a key twice. YAML would drop the first value."""


class _TextLoader(yaml.SafeLoader):
    """Leaves values as text, like those of variables.

    YAML would read `off` as false and the password `0123` as 83.
    """

    yaml_constructors = yaml.SafeLoader.yaml_constructors | {
        f"tag:yaml.org,2002:{kind}": yaml.SafeLoader.construct_yaml_str
        for kind in ("bool", "int", "float", "timestamp")
    }

    def compose_mapping_node(self, anchor: str | None) -> yaml.MappingNode:
        mapping = super().compose_mapping_node(anchor)
        lines: dict[str, int] = {}
        for key, _ in mapping.value:
            # Each `<<` merges another mapping into this one, so none is dropped.
            if isinstance(key, yaml.ScalarNode) and key.value != "<<":
                line = key.start_mark.line + 1
                if key.value in lines:
                    raise _RepeatedKey(f"`{key.value}` in lines {lines[key.value]} and {line}")
                lines[key.value] = line
        return mapping


def parse_yaml(path: Path, text: str) -> dict[object, object]:
    # YAML takes a bare * for the start of an alias.
    text = re.sub(r"(?m)([:-] +|: +\[ *)\*(?= *\]? *(?: #.*)?$)", r'\1"*"', text)
    try:
        content = yaml.load(text, _TextLoader) or {}  # noqa: S506 - a SafeLoader
    except yaml.YAMLError as error:
        where = getattr(error, "problem_mark", None)
        raise WrongConfiguration(
            "CONFIG_FILE", f"{path} is not valid YAML" + (f", see line {where.line + 1}" if where else "")
        ) from None
    except _RepeatedKey as error:
        raise WrongConfiguration("CONFIG_FILE", f"{path} has {error}. Join the two, or delete one") from None
    except RecursionError:
        raise WrongConfiguration(
            "CONFIG_FILE", f"{path} is nested too deeply. Check its brackets and indentation; see config.example.yaml"
        ) from None
    if not isinstance(content, dict):
        raise WrongConfiguration("CONFIG_FILE", f"{path} must be lines of NAME: VALUE; see config.example.yaml")
    return content
