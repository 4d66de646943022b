"""Splits an imgproxy path into its options and the picture's address, and decodes the address.

An address has one of three forms. Each may end with an extension, which chooses the result's format:

    plain/https://example.com/cat.jpg@webp
    aHR0cHM6Ly9leGFtcGxlLmNvbS9jYXQuanBn.webp    URL-safe base64, which slashes may divide
    enc/…                                        encrypted, and then in base64
"""

import re
from collections.abc import Container
from itertools import takewhile
from typing import NamedTuple
from urllib.parse import quote, unquote_to_bytes

from common.errors import InvalidLink, InvalidParameter
from gateway.dialects.imgproxy.config import Config
from gateway.dialects.imgproxy.option_names import LONG_NAMES
from gateway.dialects.imgproxy.option_parser import is_option
from gateway.dialects.imgproxy.option_syntax import from_base64

_BASIC_TYPES = ("fit", "fill", "fill-down", "force", "auto", "crop")
# A scheme with only one slash, as in `https:/example.com`. Many proxies merge two slashes into one.
_MERGED_SLASHES = re.compile(r"\A([A-Za-z][A-Za-z0-9+.-]*):/(?=[^/])")
_SCHEME = re.compile(rb"[A-Za-z][A-Za-z0-9+.-]*://")
_URL_PUNCTUATION = "/:?@[]!$&'()*+,;="
_AES_BLOCK_BYTES = 16


class Address(NamedTuple):
    """The address at the end of a path."""

    url: str  # percent-encoded; empty if `is_undecrypted`
    extension: str
    is_encrypted: bool = False

    @property
    def is_undecrypted(self) -> bool:
        """Whether the address is encrypted and its URL is unknown, as when the settings have no encryption key."""
        return self.is_encrypted and not self.url


def undo_proxy_changes(path: str) -> str:
    """Decodes the colons of the options, and restores the slashes after the address's scheme, as imgproxy does.

    `/w%3A300/plain/https:/example.com/cat.jpg` becomes `/w:300/plain/https://example.com/cat.jpg`.
    """
    options, plain, address = path.partition("/plain/")
    address = _MERGED_SLASHES.sub(_scheme_with_slashes, address)
    return options.replace("%3A", ":") + plain + address


def _scheme_with_slashes(match: re.Match[str]) -> str:
    scheme = match[1]
    return "local:///" if scheme == "local" else f"{scheme}://"


def split_options(segments: list[str], config: Config) -> tuple[list[str], list[str]]:
    """Returns the options, each as `name:argument…`, and the segments of the address.

    A path begins in one of three ways. The last two are translated into options:

        rs:fit:300:200/q:70/…    options
        thumb:sharp/…            the names of presets, which become `preset:thumb:sharp`
        fit/300/200/ce/0/…       imgproxy 2's basic form, which becomes `resize:fit:300:200/gravity:ce/enlarge:0`
    """
    if _is_basic_form(segments) and not config.only_presets:
        kind, width, height, gravity, enlarge, *address = segments
        # The basic form's type `crop` cuts without scaling.
        size = f"crop:{width}:{height}" if kind == "crop" else f"resize:{kind}:{width}:{height}"
        return [size, f"gravity:{gravity}", f"enlarge:{enlarge}"], address

    if config.only_presets or _begins_with_presets(segments, config.named_presets):
        presets, *address = segments
        return [f"preset:{presets}"], address

    options = list(takewhile(is_option, segments))
    return options, segments[len(options) :]


def _is_basic_form(segments: list[str]) -> bool:
    """Returns whether the path is `/TYPE/WIDTH/HEIGHT/GRAVITY/ENLARGE/ADDRESS`."""
    match segments:
        case [kind, width, height, _gravity, _enlarge, _address, *_]:
            return kind in _BASIC_TYPES and width.isdecimal() and height.isdecimal()
    return False


def _begins_with_presets(segments: list[str], presets: Container[str]) -> bool:
    """Returns whether the first segment names a preset, and can't be an option or the beginning of an address."""
    name, colon, _ = segments[0].partition(":")
    if name not in presets or len(segments) < 2:
        return False
    if colon:
        return name not in LONG_NAMES
    return name not in ("plain", "enc") and not _is_base64_text(segments)


def _is_base64_text(segments: list[str]) -> bool:
    """Returns whether the segments decode to printable text, which suggests that they are a base64 address."""
    encoded, _, _ = "".join(segments).partition(".")
    try:
        return from_base64(encoded).decode().isprintable()
    except ValueError:
        return False


def read_address(segments: list[str], config: Config, *, may_decrypt: bool) -> Address:
    """Decodes the segments that follow the options.

    Raises InvalidParameter for a malformed address, and InvalidLink for an encrypted one without `may_decrypt`.
    """
    if segments[:1] != ["enc"]:
        address, extension = _decode(segments)
        return Address(_full_url(address, config.base_url), extension)

    if not config.encryption_key:
        return Address("", "", is_encrypted=True)
    if not may_decrypt:
        raise InvalidLink(
            "An encrypted address needs a valid signature, made with IMGPROXY_KEY and IMGPROXY_SALT.", "address"
        )
    encrypted, extension = _decode(["".join(segments[1:])])
    address = _decrypt(config.encryption_key, encrypted)
    return Address(_full_url(address, config.base_url), extension, is_encrypted=True)


def url_in_option(address: bytes, config: Config) -> str:
    """Returns the URL of a watermark or a fallback picture. Only an address without a scheme gets the base URL."""
    base_url = "" if _SCHEME.match(address) else config.base_url
    return _full_url(address, base_url)


def to_bytes(text: str) -> bytes:
    """Encodes a part of a path, even if it isn't valid Unicode."""
    return text.encode(errors="surrogatepass")


def _decode(segments: list[str]) -> tuple[bytes, str]:
    """Returns the bytes and the extension of a plain or base64 address."""
    if segments[:1] == ["plain"]:
        text, _, extension = "/".join(segments[1:]).partition("@")
        if "@" in extension or "/" in extension or "." in extension:
            raise InvalidParameter("address", "only a format may follow @; write an @ of the address as %40")
        address = unquote_to_bytes(to_bytes(text))
    else:
        text, _, extension = "".join(segments).partition(".")
        try:
            address = from_base64(text)
        except ValueError:
            raise InvalidParameter("address", "must be in URL-safe base64, or follow /plain/") from None

    if not address:
        raise InvalidParameter(
            "address", "is missing; it follows the options, as in /rs:fit:300/plain/https://example.com/cat.jpg"
        )
    return address, extension


def _full_url(address: bytes, base_url: str) -> str:
    """Puts the base URL before the address unless it is there already, and percent-encodes the result."""
    base = to_bytes(base_url)
    url = address if address.startswith(base) else base + address
    if url.lower().startswith((b"http://", b"https://")):
        return quote(url, safe=_URL_PUNCTUATION + "%#")
    # In the address of a file or an object, % and # belong to the name.
    return quote(url, safe=_URL_PUNCTUATION)


def _decrypt(key: bytes, content: bytes) -> bytes:
    """Decrypts the address that follows `/enc/`: AES-CBC, with the initialization vector first and PKCS #7 padding.

    Call this only for a URL with a valid signature. Otherwise the error for bad padding is a padding oracle, with which
    anybody could decrypt an address.
    """
    # Imported here, because few installations need it.
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
    from cryptography.hazmat.primitives.padding import PKCS7

    initialization_vector = content[:_AES_BLOCK_BYTES]
    ciphertext = content[_AES_BLOCK_BYTES:]
    try:
        decryptor = Cipher(algorithms.AES(key), modes.CBC(initialization_vector)).decryptor()
        padded = decryptor.update(ciphertext) + decryptor.finalize()
        unpadder = PKCS7(8 * _AES_BLOCK_BYTES).unpadder()
        return unpadder.update(padded) + unpadder.finalize()
    except ValueError:
        raise InvalidParameter("address", "can't be decrypted with IMGPROXY_SOURCE_URL_ENCRYPTION_KEY") from None
