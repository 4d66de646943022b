import re

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from cli.main import app


def paths(command, path=()):
    yield path
    for name, below in getattr(command, "commands", {}).items():
        if not below.hidden:
            yield from paths(below, (*path, name))


def help_of(*words, width=80):
    result = CliRunner().invoke(app, [*words, "-h"], terminal_width=width)
    assert result.exit_code == 0, result.output
    return result.output


def test_every_command_has_one_line_in_a_section_and_the_first_steps_come_first():
    lines = help_of().partition("First steps:\n")[2].partition("Options:")[0].splitlines()
    listed = [line.split()[0] for line in lines if line.startswith(" ")]
    assert listed[0] == "standalone"
    assert sorted(listed) == sorted(path[0] for path in paths(get_command(app)) if len(path) == 1)


@pytest.mark.slow
def test_no_help_shows_python_types_or_doubled_brackets():
    assert [
        path for path in paths(get_command(app)) if re.search(r"<\w+|\[\[|[{}]|\.\.\.\]?\.\.\.", help_of(*path))
    ] == []


@pytest.mark.parametrize("width", [80, 100])
def test_a_paragraph_fills_its_lines(width):
    paragraph = next(part for part in help_of("push", width=width).split("\n\n") if "FOLDER/a/cat.jpg" in part)
    assert all(width - 16 < len(line) <= width for line in paragraph.splitlines()[:-1])


def test_the_help_names_arguments_choices_defaults_and_variables():
    assert "standalone [OPTIONS] [IMAGE]...\n" in help_of("standalone")
    assert "imgproxy, thumbor, imgix, cloudinary" in help_of("check-urls", width=120)
    assert "default: processed" in " ".join(help_of("push").split())  # a line may end between the words
    assert "or set KEYCLOAK_PASSWORD" in help_of("push", width=120)
