"""The installed distribution of this service.

Only pyproject.toml has its name.
"""

from functools import cache
from importlib.metadata import PackageNotFoundError, entry_points

COMMAND = "image-processor"


@cache
def installed_version() -> str:
    """Returns the version of the distribution that provides our command.

    Raises PackageNotFoundError if none is installed.
    """
    for entry in entry_points(group="console_scripts", name=COMMAND, value="cli:start"):
        if entry.dist is not None:
            return entry.dist.version
    raise PackageNotFoundError(COMMAND)
