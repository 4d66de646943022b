"""Writes the help of the commands, in sections by task.

Typer's own help shows Python's types, and keeps the line breaks of docstrings. The classes here replace it.
"""

import inspect
from collections.abc import Callable
from typing import Any, Literal

import typer
from typer.core import TyperCommand, TyperGroup

# A line of the help: what to type, and what it means.
Row = tuple[str, str]

# The sections of the top-level help. A command appears there only if it is listed here.
SECTIONS = {
    "First steps": ("standalone", "push", "sign", "models"),
    "Run the service": ("serve", "gateway", "worker", "migrate", "status", "doctor"),
    "Give access": ("keys", "token", "accounts", "audit"),
    "Look after pictures": (
        "jobs",
        "failed",
        "renditions",
        "verify",
        "read-embedded",
        "hide",
        "takedown",
        "purge",
        "webhooks",
        "sweep",
    ),
    "Move pictures in and out": ("import", "export", "check-urls"),
    "Back up and move a server": ("backup", "transfer", "claim-bucket"),
}

_HOW_TO_RUN = (
    "Run everything in one process with 'serve' (or 'standalone' to try it), or its parts with 'gateway' and 'worker'."
)
# These words aren't commands, but users are likely to try them. Each maps to a hint at the real command.
_ADVICE_BY_GUESS = {
    **dict.fromkeys(("server", "start", "run", "up", "dev"), _HOW_TO_RUN),
    **dict.fromkeys(("upload", "send", "process", "resize", "convert"), "Send pictures with 'push'."),
    **dict.fromkeys(("check", "health"), "Check the services with 'doctor'."),
    "help": "Put --help after any command.",
}


# Typer's releases differ in the types of contexts, formatters and parameters, so these are `Any` here.
def usage_of(parameter: Any) -> str:
    """Returns how an option or argument is typed, as in `--out DIR`."""
    value = parameter.metavar or parameter.name.upper()
    if parameter.param_type_name == "argument":
        return str(value)
    names = ", ".join(parameter.opts + parameter.secondary_opts)
    return names if parameter.is_flag else f"{names} {value}"


def description_of(parameter: Any) -> str:
    """Returns the help of an option or argument, as in `the user's password; or set KEYCLOAK_PASSWORD`."""
    notes = []
    if parameter.help:
        notes.append(parameter.help)
    if parameter.required and parameter.param_type_name == "option":
        notes.append("required")
    if parameter.default is not None and parameter.default is not False:
        notes.append(f"default: {parameter.default}")
    if parameter.envvar:
        notes.append(f"or set {parameter.envvar}")
    return "; ".join(notes)


def _write_help(command: Any, ctx: Any, formatter: Any, command_sections: dict[str, list[Row]]) -> None:
    """Writes the usage line, the description, the sections with subcommands, the arguments and the options."""
    command.format_usage(ctx, formatter)
    formatter.write_paragraph()
    with formatter.indentation():
        formatter.write_text(inspect.cleandoc(command.help or ""))

    sections = {
        **command_sections,
        "Arguments": _parameter_rows(command, "argument"),
        "Options": [*_parameter_rows(command, "option"), ("-h, --help", "show this help")],
    }
    for title, rows in sections.items():
        if rows:
            with formatter.section(title):
                formatter.write_dl(rows)


def _parameter_rows(command: Any, kind: Literal["argument", "option"]) -> list[Row]:
    visible = [parameter for parameter in command.params if parameter.param_type_name == kind and not parameter.hidden]
    return [(usage_of(parameter), description_of(parameter)) for parameter in visible]


class _Command(TyperCommand):
    """A single command with this module's help."""

    def collect_usage_pieces(self, ctx: Any) -> list[str]:
        return [
            "[OPTIONS]",
            *(usage_of(parameter) for parameter in self.params if parameter.param_type_name == "argument"),
        ]

    def format_help(self, ctx: Any, formatter: Any) -> None:
        _write_help(self, ctx, formatter, {})


class _Group(TyperGroup):
    """The whole program, or a command with subcommands such as `keys`, with this module's help."""

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Lists each command with its summary: the first paragraph of its docstring, which should fit on one line."""
        is_top_level = ctx.parent is None
        names_by_title = SECTIONS if is_top_level else {"Commands": tuple(self.commands)}
        sections = {title: [self._command_row(name) for name in names] for title, names in names_by_title.items()}
        _write_help(self, ctx, formatter, sections)

    def _command_row(self, name: str) -> Row:
        width = max(map(len, self.commands))  # The summaries of all sections begin in the same column.
        description = self.commands[name].help or ""
        summary, _, _ = description.partition("\n\n")
        return name.ljust(width), summary

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Looks up the command, but answers a likely guess such as `start` with a hint at the right command.

        Typer would suggest the most similar spelling instead, which for `start` is the unrelated `status`.
        """
        if ctx.parent is None and args and args[0] in _ADVICE_BY_GUESS:
            ctx.fail(f"No such command {args[0]!r}. {_ADVICE_BY_GUESS[args[0]]}")
        return super().resolve_command(ctx, args)


class Commands(typer.Typer):
    """A group of commands that uses this module's help."""

    def __init__(self, description: str | None = None, name: str | None = None) -> None:
        super().__init__(
            name=name,
            help=description,
            cls=_Group,
            context_settings={"help_option_names": ["--help", "-h"], "max_content_width": 110},
            no_args_is_help=True,
            add_completion=False,
            pretty_exceptions_enable=False,
            rich_markup_mode=None,
        )

    def command(self, name: str | None = None, **options: Any) -> Callable[[Any], Any]:
        return super().command(name, cls=_Command, **options)
