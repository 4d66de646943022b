"""Logins whose files a secret manager may rewrite.

A new value is taken only after its service has refused the login.
"""

import logging
import re
from collections.abc import Awaitable, Callable
from typing import Self
from urllib.parse import parse_qsl, unquote

from common.errors import WrongConfiguration

# A user's name and password.
Credentials = tuple[str, str]
_URL_LOGIN = re.compile(r"(?:[a-z+]+://)?([^:/?#]*):([^/?#]*)@")

logger = logging.getLogger(__name__)


class FileSecret(str):
    """A secret as its file held it at the start.

    `read` returns what the file holds now, or raises WrongConfiguration.
    """

    variable: str
    read: Callable[[], str]

    @classmethod
    def of(cls, text: str, variable: str, read: Callable[[], str]) -> Self:
        secret = cls(text)
        secret.variable = variable
        secret.read = read
        return secret


class Login:
    """Follows the credentials that `parse` finds in the secrets.

    `renewed` is None until their files have given another one.
    """

    def __init__(
        self, *secrets: str, parse: Callable[..., Credentials] = lambda user, password: (user, password)
    ) -> None:
        self._secrets = secrets
        self._parse = parse
        self._variables = " and ".join(each.variable for each in secrets if isinstance(each, FileSecret))
        self.renewed: Credentials | None = None

    async def attempt[T](self, call: Callable[[], Awaitable[T]], is_refusal: Callable[[Exception], bool]) -> T:
        """Runs a call that uses `renewed`.

        Repeats it once if it is refused and the files hold other credentials.
        """
        used = self.renewed
        try:
            return await call()
        except Exception as error:
            if not is_refusal(error):
                raise
            self.renew()
            if self.renewed == used:
                raise
        return await call()

    def renew(self) -> None:
        """Takes the credentials that the files hold now, if they have changed."""
        if found := self.read_newer():
            self.renewed = found
            logger.warning("a login was refused, so the new one in %s is used", self._variables)

    def read_newer(self) -> Credentials | None:
        """Reads the files.

        Returns None if they hold the present credentials, or none, as while they are being written.
        """
        if not self._variables:
            return None
        try:
            texts = [each.read() if isinstance(each, FileSecret) else each for each in self._secrets]
        except WrongConfiguration:
            return None
        user, password = found = self._parse(*texts)
        is_whole = all(texts) and password and (user + password).isprintable()
        return found if is_whole and found != (self.renewed or self._parse(*self._secrets)) else None


def credentials_in(url: str) -> Credentials:
    """Returns the credentials before a URL's host, or else in its parameters.

    What is missing is empty.
    """
    url = url.strip().strip("'\"")
    if found := _URL_LOGIN.match(url):
        return unquote(found[1]), unquote(found[2])
    asked = dict(parse_qsl(url.partition("?")[2]))
    return asked.get("user") or asked.get("username", ""), asked.get("password", "")
