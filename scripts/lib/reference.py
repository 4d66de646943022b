"""Writes the example files and the reference pages that list the settings and the commands."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pydantic import BaseModel, SecretStr
from typer.main import get_command

from cli.help import SECTIONS
from cli.main import app
from common.config.settings import SECRETS, Settings

ROOT = Path(__file__).parents[2]
CONFIGURATION = "docs/reference/configuration.md"
COMMANDS = "docs/reference/commands.md"
# The index links each of these commands to the guide that explains it.
GUIDES = {
    "accounts erase": "guides/erase.md",
    "backup": "operations/backup.md#one-server",
    "check-urls": "guides/move.md#1-check-your-log",
    "export": "guides/export.md",
    "hide": "guides/remake.md#hide-an-area-everywhere",
    "import": "guides/import.md",
    "keys revoke": "operations/security.md#api-keys",
    "models install": "guides/install.md#the-face-models",
    "purge": "guides/sources.md#show-a-change-at-once",
    "push": "guides/push.md",
    "renditions remove": "guides/remake.md#remove-a-size",
    "renditions update": "guides/remake.md#change-a-size-everywhere",
    "takedown": "guides/takedown.md",
    "transfer": "operations/backup.md#from-one-server-to-the-full-stack",
}
MARK = "<!-- scripts/reference writes the rest of this page. -->\n"
DOTENV = """\
# Copy this file to .env, and remove the # from the lines that you change. Environment variables override this file.
# A secret can also be in a file: NAME_FILE=/run/secrets/name. docs/reference/configuration.md says how to write values.
# If the production stack is running, docs/operations/deployment.md says which command applies a change.
"""
YAML = """\
# Copy this file to config.yaml (or set CONFIG_FILE to another name), and remove the # from the lines that you change.
# Environment variables and .env override this file. Put secrets there, not here.
"""


def files() -> dict[str, str]:
    """Returns the text of each file by its path."""
    dotenv = DOTENV
    yaml = YAML
    page = (ROOT / CONFIGURATION).read_text(encoding="utf-8").partition(MARK)[0] + MARK
    for subject in Settings.__bases__:
        if not issubclass(subject, BaseModel) or not subject.model_fields:
            continue
        title = subject.model_config["title"]
        dotenv += f"\n# ---- {title} ----\n"
        yaml += f"\n# ---- {title} ----\n"
        page += f"\n## {title}\n\n| variable | default | meaning |\n|---|---|---|\n"
        for name, field in subject.model_fields.items():
            # Commands set the mode, users don't.
            if name == "mode":
                continue
            default = "" if field.default_factory else _written(field.default)
            meaning = f"{field.description}{' (a secret)' if name in SECRETS else ''}"
            dotenv += f"\n# {meaning}\n# {name.upper()}={default}\n"
            if name not in SECRETS:
                yaml += f"\n## {meaning}\n# {name}: {default}".rstrip() + "\n"
            page += _row(f"`{name.upper()}`", default and f"`{default}`", meaning)
    return {".env.example": dotenv, "config.example.yaml": yaml, CONFIGURATION: page, COMMANDS: _commands_page()}


def _written(value: object) -> str:
    if isinstance(value, SecretStr):
        return value.get_secret_value()
    if isinstance(value, list | tuple):
        return ",".join(map(str, value))
    if isinstance(value, bool | dict):
        return json.dumps(value)
    return "" if value is None else str(value)


def _row(*cells: str) -> str:
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def _commands_page() -> str:
    """Lists the commands in the sections of the program's own help."""
    program: Any = get_command(app)
    page = (ROOT / COMMANDS).read_text(encoding="utf-8").partition(MARK)[0] + MARK
    for title, names in SECTIONS.items():
        page += f"\n## {title}\n\n| command | what it does |\n|---|---|\n"
        for name in names:
            for words, command in _commands(name, program.commands[name]):
                summary, _, _ = command.help.partition("\n\n")
                page += _row(_linked_name(words), summary)
    return page


def _linked_name(words: str) -> str:
    if words in GUIDES:
        return f"[`{words}`](../{GUIDES[words]})"
    return f"`{words}`"


def _commands(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    """Yields the commands, without the groups that only hold others."""
    below = getattr(command, "commands", {})
    if not below or command.params:
        yield name, command
    for word, subcommand in below.items():
        yield from _commands(f"{name} {word}", subcommand)


if __name__ == "__main__":
    for path, text in files().items():
        (ROOT / path).write_text(text, encoding="utf-8")
