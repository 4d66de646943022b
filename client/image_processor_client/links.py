"""Signs links without asking the service."""

import hmac
import math
import re
import time
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any
from urllib.parse import quote
from uuid import UUID

from image_processor_client.steps import Position, code_quoted, position_text, with_focus

ImageOrId = str | UUID | Mapping[str, Any]
# A datetime, or the seconds since 1970.
Moment = datetime | float


class LinkSigner:
    """Makes signed links without asking the service.

    `url`: what links begin with, the service's PUBLIC_URL.

    `key`: its LINK_KEYS, of which the first signs. Keep the key on your servers. Raises ValueError if it isn't a key.
    """

    def __init__(self, url: str, key: str) -> None:
        self._url = url.rstrip("/")
        self._key = key_of(key)

    def link(
        self,
        image_id: ImageOrId,
        processing: str,
        expires_in: int | None = None,
        *,
        expires_at: Moment | None = None,
        private: bool = False,
    ) -> str:
        """Returns a link to a picture made from the image, for `expires_in` seconds, until `expires_at`, or for ever.

        The same `expires_at` gives the same link, which a browser then finds in its cache. A `private` link must
        expire, and no CDN or proxy may cache it.

        `image_id` may be the whole image. Then a `fill` without a position keeps its focus. The service checks the
        steps when the link is used. Raises ValueError for a wrong id, an empty step, a preset or a wrong expiry.
        """
        focus = image_id.get("focus") if isinstance(image_id, Mapping) else None
        steps = [step.strip() for step in re.split(r"[|/]", with_focus(code_quoted(processing), focus))]
        if not all(steps) or steps[0].startswith("@"):
            raise ValueError("A link needs steps, as in resize:400|format:auto. None may be empty or a preset.")
        if (end := expiry(expires_in, expires_at)) is not None:
            steps.append(f"expires:{end}:private" if private else f"expires:{end}")
        elif private:
            raise ValueError("A private link must expire. Give expires_in or expires_at.")
        try:
            path = "/".join(
                ["", str(UUID(str(image_id.get("id") if isinstance(image_id, Mapping) else image_id))), *steps]
            )
        except ValueError:
            raise ValueError('Pass the id of the image, as in image["id"].') from None
        return f"{self._url}/i/{signature_of(self._key, path)}{quote(path, safe='/:+')}"

    def srcset(
        self,
        image_id: ImageOrId,
        widths: Iterable[int],
        processing: str = "format:auto",
        expires_in: int | None = None,
        *,
        ratio: float | str | None = None,
        position: Position | None = None,
        down: bool = False,
        expires_at: Moment | None = None,
        private: bool = False,
    ) -> str:
        """Returns the `srcset` of an `<img>`: a link for each width in pixels.

        `processing`: the steps after the resizing.

        `ratio` (width / height, or text such as `16:9`) crops, and `position` says what stays: by default the image's
        focus, and with `auto` the subject.

        Given the whole image in place of its id, it offers nothing wider than that. Given an id, it enlarges a small
        picture, unless `down` is true. The expiry and `private` are those of `link`.
        """
        shape = read_ratio(ratio) if position or ratio is not None else None
        if isinstance(image_id, Mapping) and image_id.get("width"):
            widest = min(image_id["width"], math.ceil(image_id["height"] * shape)) if shape else image_id["width"]
            widths = sorted({min(width, widest) for width in widths})
        fill = f"fill:{position_text(position)}" if position else "fill"
        sizes = ((width, f"{width}x{max(1, int(width / shape + 0.5))}:{fill}" if shape else width) for width in widths)
        rest = (":down" if down else "") + (f"|{processing}" if processing else "")
        link = partial(self.link, image_id, expires_in=expires_in, expires_at=expires_at, private=private)
        return ", ".join(f"{link(f'resize:{size}{rest}')} {width}w" for width, size in sizes)


def expiry(expires_in: float | None, expires_at: Moment | None) -> int | None:
    """Returns the seconds since 1970 at which a URL expires, or None for never.

    Raises ValueError.
    """
    if expires_at is None:
        return None if expires_in is None else int(time.time() + expires_in)
    if expires_in is not None:
        raise ValueError("Give either expires_in or expires_at.")
    seconds = expires_at.timestamp() if isinstance(expires_at, datetime) else expires_at
    if not (isinstance(seconds, int | float) and 0 <= seconds < 10**11):
        raise ValueError("expires_at must be a datetime, or the seconds since 1970, as in 1893456000.")
    return int(seconds)


def key_of(keys: str) -> bytes:
    """Returns the first of the service's LINK_KEYS.

    Raises ValueError if it isn't a key.
    """
    first = keys.split(",", maxsplit=1)[0].strip()
    if not re.fullmatch(r"([0-9a-fA-F]{2}){16,}", first):
        raise ValueError("The key must be an even number of hex digits, 32 or more, as in the service's LINK_KEYS.")
    return bytes.fromhex(first)


def signature_of(key: bytes, signed: str) -> str:
    return urlsafe_b64encode(hmac.digest(key, signed.encode(), "sha256")).rstrip(b"=").decode()


def read_ratio(ratio: float | str | None) -> float:
    with suppress(ValueError):
        sides = [float(side) for side in re.split("[:/xX×]", str(ratio), maxsplit=1)]
        if all(0 < side < math.inf for side in sides):
            return sides[0] / math.prod(sides[1:])
    raise ValueError('To crop, give a ratio above 0, as in ratio=4 / 3 or ratio="16:9".')
