"""The errors of the command line, and how commands write errors, numbers and users' texts for people."""

from collections.abc import Sequence

from common.errors import ImageProcessorError, TryLater, WrongConfiguration

_ESCAPES = {code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0))}


class RequestFailed(Exception):
    """The service responded with an error, or didn't respond.

    The text says what to do.
    """


class WrongUsage(Exception):
    """The command's options don't go together.

    The text says which do.
    """


# These end a command with one line, and without a traceback.
EXPECTED_ERRORS = (ImageProcessorError, RequestFailed, WrongUsage)


def message_and_exit_code(error: ImageProcessorError | RequestFailed | WrongUsage) -> tuple[str, int]:
    """Returns one line to print, and the exit code: 2 for wrong settings or options, else 1."""
    match error:
        case WrongConfiguration():
            return f"image-processor: {error.detail}", 2
        case WrongUsage():
            return f"image-processor: {error}", 2
        case TryLater():
            return f"image-processor: {error.detail} ({error.reason})", 1
        case _:
            return f"image-processor: {error}", 1


def printable(value: object) -> str:
    """Replaces control characters, so that nothing a user sent can command the terminal."""
    return "".join(char if char.isprintable() else "\N{REPLACEMENT CHARACTER}" for char in str(value))


def text_table(rows: Sequence[Sequence[str]]) -> str:
    """Returns printable lines whose columns are aligned."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(printable("  ".join(map(str.ljust, row, widths, strict=False))).rstrip() for row in rows)


def with_name(subject: str, name: str | None) -> str:
    """Returns an id with its person's name.

    The id is first, so that no name can pose as one, or begin a spreadsheet's cell.
    """
    return f"{subject} ({printable(name)})" if name else subject


def escaped(text: str) -> str:
    """Spells out control characters, as in `\\x1b`.

    Unlike `printable`, it keeps all that a key may contain, so it suits files.
    """
    return text.translate(_ESCAPES)


def counted(number: int, noun: str) -> str:
    """Returns a text such as `1 image` or `2 images`."""
    return f"{number} {noun}{'' if number == 1 else 's'}"
