"""Forks the program, or a module that disturbs it, from a process that has done the imports."""

import os
import runpy
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tests.support.running import forked
from tests.support.running.stack import PROGRAM

# Not stepping.py, which has to replace the clock before the imports.
MODULES = ("tests.support.chaos.faulty", "tests.support.chaos.moody")


def can_fork(program: Sequence[str]) -> bool:
    return program == (PROGRAM,) or any(module in program for module in MODULES)


class ForkedModule(forked.ForkedProcess):
    """A forked process that runs the product's command or a Python module.

    `program`: a command line that `can_fork` accepts.
    """

    def __init__(self, arguments: list[str], environment: dict[str, str], log: Path, program: Sequence[str]) -> None:
        if program == (PROGRAM,):
            super().__init__(arguments, environment, log)
            return
        module, *options = program[program.index("-m") + 1 :]
        environment = os.environ | environment | {"PYTHONPATH": str(Path(__file__).parents[3])}
        self.log = log
        log.touch()
        self._fork = forked._FORKS.Process(
            target=_run, args=(module, [*options, *arguments], environment, log), daemon=True
        )
        self._fork.start()


def _run(module: str, arguments: list[str], environment: dict[str, str], log: Path) -> None:
    vars(forked)["start"] = partial(runpy.run_module, module, run_name="__main__")
    forked.run_program(arguments, environment, log)
