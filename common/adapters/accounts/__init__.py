"""Makes the programs' account on each service, for `image-processor accounts`.

The rights are those of the files in accounts/.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection
from importlib.resources import files
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from common.errors import WrongConfiguration


class Login(NamedTuple):
    name: str
    password: str


def login_of(url: str) -> Login:
    parts = urlsplit(url)
    return Login(unquote(parts.username or ""), unquote(parts.password or ""))


def to_make(variable: str, login: Login, *others: str) -> Login:
    """Returns the login.

    Raises WrongConfiguration if it is incomplete, or if making it would take the rights of the `others`.
    """
    if not all(login):
        raise WrongConfiguration(variable, "must have the name and password of the account to make")
    if login.name in others:
        raise WrongConfiguration(
            variable, "names an administrator, or an account with another job; choose a name of its own"
        )
    return login


def rights(file: str) -> str:
    return files("accounts").joinpath(file).read_text(encoding="utf-8")


class Accounts(ABC):
    """The accounts on one service.

    All methods are safe to repeat, and raise Unavailable and WrongConfiguration.
    """

    in_use: Collection[str]

    def apply(self, remove: str | None) -> str:
        """Makes the accounts, or removes the one with that name.

        Returns what to tell the operator.
        """
        if remove is None:
            return self._make()
        if remove in self.in_use:
            return f"{remove} is in use, and stays"
        return f"{remove} is gone" if self._remove(remove) else f"there is no {remove}"

    @abstractmethod
    def _make(self) -> str: ...

    @abstractmethod
    def _remove(self, name: str) -> bool: ...
