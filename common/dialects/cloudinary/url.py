"""Splits a Cloudinary URL into its parts, checks its signature, and writes such URLs."""

import hashlib
import hmac
import re
from base64 import urlsafe_b64encode
from itertools import takewhile
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote, unquote

from common.dialects.cloudinary.parameters import is_transformation
from common.domain.sources.cloudinary import Cloud
from common.domain.sources.source import NO_PICTURE
from common.errors import InvalidParameter, InvalidPath
from common.formats import EXTENSIONS

MAX_CHARACTERS = 8_192
MAX_TRANSFORMATIONS = 30
SIGNATURE = re.compile(r"s--([\w-]{8}|[\w-]{32})--", re.ASCII)
_VERSION = re.compile(r"v[0-9]{1,20}")
_KIND = re.compile(r"(?:(?:image|video|raw)/[a-z0-9_]+|iu|images|videos|files|(?:private|authenticated)_images)/")
_ADDRESS = re.compile(r"(?:\A|/|%2F)(https?(?::|%3A))", re.IGNORECASE)
_FONT = re.compile(r"(?<=l_text:)[^:]*")
_TEXT = re.compile(r"(?<![^,/])l_text:[^,/]*")
# No parameter follows this comma, so the signer can only have meant it as a part of the text.
_COMMA_IN_TEXT = re.compile(r"%2C(?![\w$]{0,40}_)")


class Url(NamedTuple):
    """The parts of a Cloudinary URL.

    `transformations` are decoded once. `target` is percent-encoded: a public id, or with `is_fetch` an address.
    `extension` is in lower case. `signed_text`: what the signature covers, as it was sent.
    """

    cloud: str
    is_fetch: bool
    signature: str
    transformations: tuple[str, ...]
    version: str
    target: str
    extension: str
    signed_text: str


def split(path: str) -> Url:
    """Takes the path from the cloud's name on, as it was sent.

    Raises InvalidParameter and ImageNotFound.
    """
    if len(path) > MAX_CHARACTERS:
        raise InvalidParameter("url", f"may have {MAX_CHARACTERS} characters")
    cloud, _, rest = path.partition("/")
    kind = found[0] if (found := _KIND.match(rest)) else ""
    if kind not in ("", "image/upload/", "image/fetch/", "iu/", "images/"):
        raise InvalidParameter(kind[:-1][:40], "isn't supported here; only pictures of the types upload and fetch are")
    rest = rest.removeprefix(kind)
    is_fetch = kind == "image/fetch/"
    first, _, after = rest.partition("/")
    signature, rest = (signed[1], after) if (signed := SIGNATURE.fullmatch(first)) else ("", rest)
    if not is_fetch:
        *folders, name = re.split("/|%2[Ff]", rest)
    elif address := _ADDRESS.search(rest):
        folders = re.split("/|%2[Ff]", rest[: address.start()])
        name = rest[address.start(1) :]
    else:
        raise InvalidParameter("image/fetch", "takes an address that begins with http:// or https://")
    chain, version, folders = _before_public_id([folder for folder in folders if folder], is_fetch)
    name, extension = (name, "") if is_fetch else without_extension(name)
    # The last segment of this form is a name for search engines, which the signature doesn't cover.
    target = "/".join(folders if kind == "images/" else [*folders, name])
    if not (target and name):
        raise InvalidPath(NO_PICTURE)
    signed_text = "/".join([*chain, f"{target}.{extension}" if extension else target])
    target = _address(target) if is_fetch else target
    return Url(cloud, is_fetch, signature, tuple(map(unquote, chain)), version, target, extension.lower(), signed_text)


def without_extension(name: str) -> tuple[str, str]:
    """Splits off the extension of a known format.

    Any other ending belongs to the public id.
    """
    stem, _, ending = name.rpartition(".")
    return (stem, ending) if stem and ending.lower() in (*EXTENSIONS, "pdf") else (name, "")


def is_signed(cloud: Cloud, url: Url) -> bool:
    """Returns whether one of the SDKs could have made the URL's signature with the cloud's secret."""
    length = len(url.signature)
    texts = _signable_texts(url)
    made = [
        _signature(cloud, text, name)[:length]
        for text in texts
        for name in ("sha256", "sha1")[: 2 if length == 8 else 1]
    ]
    return bool(length) and any(hmac.compare_digest(each, url.signature) for each in made)


def signature_segment(cloud: Cloud, signed_text: str) -> str:
    """Returns `s--SIGNATURE--` as the SDKs write it by default."""
    return f"s--{_signature(cloud, signed_text, 'sha1')[:8]}--"


def delivery_path(
    cloud: Cloud, public_id: str, version: int, extension: str, transformation: str = "", *, is_signed: bool
) -> str:
    """Returns the path of a picture from the cloud's name on, which `split` reads back as exactly this public id.

    `transformation` is written as in a URL. Raises InvalidParameter if a part of it isn't a transformation.
    """
    written = quote(transformation[: MAX_CHARACTERS + 1], safe="/:,%;$!@()", errors="replace")
    chain = [each for each in re.split("/|%2[Ff]", written) if each]
    _check_chain(chain)
    name = quote(public_id, safe="/:")
    if extension:
        name += f".{extension}"
    elif (parts := without_extension(name))[1]:
        name = "%2E".join(parts)
    signature = [signature_segment(cloud, "/".join([*chain, name]))] * is_signed
    return "/".join([cloud.name, "image/upload", *signature, *chain, f"v{version}", name])


def _signable_texts(url: Url) -> set[str]:
    """Most SDKs sign the path as it is sent, but with a font's name unencoded.

    Go's decodes the public id, and Ruby's all of it.
    """
    *chain, target = url.signed_text.split("/", len(url.transformations))
    texts = {url.signed_text, _FONT.sub(lambda font: unquote(font[0]), url.signed_text)}
    with_commas = [_TEXT.sub(lambda text: _COMMA_IN_TEXT.sub(",", text[0]), each) for each in url.transformations]
    # With any other escape that is left, a text could swallow what follows it, and the signature would still fit.
    if unquote(target := unquote(target)) == target:
        texts.add("/".join([*chain, target]))
        if all(unquote(each) == each for each in with_commas):
            texts.add("/".join([*with_commas, target]))
    return texts


def _before_public_id(segments: list[str], is_fetch: bool) -> tuple[list[str], str, list[str]]:
    """Returns the transformations, the version's digits, and the public id's folders."""
    at = next((at for at, segment in enumerate(segments) if _VERSION.fullmatch(segment)), None)
    if at is None:
        chain = segments if is_fetch else [*takewhile(lambda each: is_transformation(unquote(each)), segments)]
        version = ""
        folders = segments[len(chain) :]
    else:
        chain = segments[:at]
        version = segments[at][1:]
        folders = segments[at + 1 :]
    _check_chain(chain)
    if is_fetch and folders:
        raise InvalidParameter("image/fetch", "takes the address right after the version")
    return chain, version, folders


def _check_chain(chain: list[str]) -> None:
    if len(chain) > MAX_TRANSFORMATIONS:
        raise InvalidParameter("transformation", f"at most {MAX_TRANSFORMATIONS} may be chained")
    for segment in chain:
        if not is_transformation(unquote(segment)):
            shown = quote(segment[:40], safe=punctuation, errors="replace")
            raise InvalidParameter("transformation", f"{shown} isn't one; write it as in c_fill,w_400,h_300")


def _address(written: str) -> str:
    """The SDKs encode an address once more, and some proxies merge its two slashes."""
    address = quote(unquote(written), safe=punctuation, errors="replace")
    return re.sub(r"\A([A-Za-z]+):/*", r"\1://", address)


def _signature(cloud: Cloud, text: str, algorithm: str) -> str:
    return urlsafe_b64encode(
        hashlib.new(algorithm, (text + cloud.api_secret).encode(errors="replace")).digest()
    ).decode()
