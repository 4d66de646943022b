"""Reads thumbor's URLs, such as `/SIGNATURE/fit-in/300x200/filters:blur(2)/example.com/cat.jpg`.

After its signature, a path has a *layout* (`fit-in/300x200`), filters, and the picture's address. filters.py reads the
filters. Later, when the original is known, steps.py turns the layout and the filters into steps.

docs/reference/thumbor.md lists what is supported.
"""

import hmac
import re
from base64 import urlsafe_b64encode
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from urllib.parse import quote, unquote, unquote_to_bytes

from common.domain.sources.optimizations import Optimizations
from common.errors import InvalidParameter, UnsupportedOptions
from common.formats import Format
from gateway.dialects import CACHED_OPTIONS, Description, UrlOptions
from gateway.dialects.thumbor.filters import Filters, read_filters
from gateway.dialects.thumbor.layout import Area, Layout, Position, Side
from gateway.dialects.thumbor.meta import write_meta
from gateway.dialects.thumbor.steps import asks_to_enlarge, processing_for
from gateway.dialects.thumbor.syntax import URL_PUNCTUATION, restore_slashes, whole
from gateway.dialects.thumbor.trim import impossible_with_trim

LONGEST_PATH = 4096
_LONGEST_SIGNATURE = 100

# Each part may be missing, but their order is fixed. The first segment that matches no part begins the address.
# For example: trim/10x10:90x90/fit-in/-300x200/left/top/smart/filters:blur(2)/example.com/cat.jpg
_PATH = re.compile(
    r"""
    (?:(?P<debug>debug)/)?
    (?:(?P<meta>meta)/)?
    (?:(?P<trim>trim)(?::(?P<corner>top-left|bottom-right))?(?::(?P<tolerance>[0-9]+))?/)?
    (?:(?P<area>[0-9]+x[0-9]+:[0-9]+x[0-9]+)/)?
    (?:(?P<adaptive>adaptive-)?(?P<full>full-)?(?P<fit>fit-in)/)?
    (?:(?P<mirror>-)?(?P<width>[0-9]+|orig)?x(?P<flip>-)?(?P<height>[0-9]+|orig)?/)?
    (?:(?P<horizontal>left|center|right)/)?
    (?:(?P<vertical>top|middle|bottom)/)?
    (?:(?P<smart>smart)/)?
    (?:filters:(?P<filters>.+?\))/)?
    (?P<address>.+)
    """,
    re.VERBOSE | re.DOTALL,
)
_ALIGNMENTS = {"left": 0.0, "center": 0.5, "right": 1.0, "top": 0.0, "middle": 0.5, "bottom": 1.0}
# Browsers encode these characters by themselves: a space, "<>^`{|} and everything outside ASCII. None of them separates
# one option from the next, so decoding them can't change what a signed path means.
_ENCODED_BY_BROWSERS = re.compile(rb"%(2[02]|3[CE]|5E|60|7[B-D]|[89A-F][0-9A-F])", re.IGNORECASE)
# Whole segments whose separators a client has encoded.
_ENCODED_OPTION = re.compile(
    r"""
    (?<![^/])
    (?:
        filters(?::|%3[Aa])[^/]*%29         # filters:blur%282%29
      | filters%3[Aa][^/]*\)                # filters%3Ablur(2)
      | [0-9]+x[0-9]+%3[Aa][0-9]+x[0-9]+    # 10x10%3A90x90
      | trim%3[Aa](?:top|bottom)-[^/]*      # trim%3Atop-left
    )
    (?=/)
    """,
    re.VERBOSE,
)
_ENCODED_SEPARATOR = re.compile("%(?:3A|2[89C])", re.IGNORECASE)  # a colon, a parenthesis or a comma


@dataclass(frozen=True, slots=True)
class Config:
    """The operator's settings for thumbor's URLs.

    `key`: thumbor's SECURITY_KEY. Without it, no signature is valid.
    """

    key: bytes | None = field(default=None, repr=False)
    auto_webp: bool = False


def is_valid_signature(config: Config, signature: str, path: str) -> bool:
    """Returns whether the signing key made the signature. A `=` in the signature may be percent-encoded.

    The signature may cover the path as it was sent, or as it was before a browser encoded it. Encoded separators are
    never decoded for this, because they change what a path means.
    """
    if not config.key or len(signature) > _LONGEST_SIGNATURE or len(path) > LONGEST_PATH:
        return False

    received = unquote(signature).encode(errors="surrogatepass")
    as_sent = path.encode(errors="surrogatepass")
    as_written = _ENCODED_BY_BROWSERS.sub(lambda escape: unquote_to_bytes(escape[0]), as_sent)
    for signed_path in {as_sent, as_written}:
        expected = urlsafe_b64encode(hmac.digest(config.key, signed_path, "sha1"))
        if hmac.compare_digest(received, expected):
            return True
    return False


def parse(path: str, config: Config) -> UrlOptions:
    """Returns what a thumbor URL asks for. `path` follows the signature and its slash.

    Raises InvalidParameter for a wrong path, and UnsupportedOptions if it needs an option that this service lacks.
    """
    parts = _split(path)
    # Only the response to `meta` depends on the address.
    relevant = parts if parts["meta"] else parts | {"address": ""}
    options = _read_options(tuple(relevant.items()), config)
    return replace(options, address=_address(parts["address"]))


@lru_cache(maxsize=CACHED_OPTIONS)
def _read_options(named_parts: tuple[tuple[str, str], ...], config: Config) -> UrlOptions:
    parts = dict(named_parts)
    layout = _layout(parts)
    filters = read_filters(unquote(parts["filters"]))
    _check_supported(parts, layout, filters)

    ignored = list(filters.ignored)
    description = None
    if parts["meta"]:
        description = Description(partial(write_meta, layout, filters, _address(parts["address"])))
        if layout.is_smart:
            ignored.append("smart with meta")

    offers_webp = config.auto_webp and not filters.format
    is_lossless = filters.quality == 100
    return UrlOptions(
        processing=partial(processing_for, layout, filters),
        auto_formats=frozenset({Format.WEBP}) if offers_webp else frozenset(),
        optimizations=Optimizations.of_url(names_quality=bool(filters.quality), is_lossless=is_lossless),
        lossless_webp=is_lossless and not filters.max_bytes,
        enlarges=asks_to_enlarge(layout, filters),
        marks=tuple(effect.mark for effect in filters.effects if effect.mark),
        description=description,
        ignored=tuple(dict.fromkeys(ignored)),
    )


def _split(path: str) -> dict[str, str]:
    """Returns the parts of a path, by the names of the groups in `_PATH`. A missing part is empty."""
    if len(path) > LONGEST_PATH:
        raise InvalidParameter("path", f"may have {LONGEST_PATH} characters")
    parts = _PATH.fullmatch(_ENCODED_OPTION.sub(_decode_separators, path))
    if not parts:
        raise InvalidParameter("path", "must end with the picture's address, as in 300x200/example.com/cat.jpg")
    return parts.groupdict("")


def _decode_separators(option: re.Match[str]) -> str:
    """Turns `filters%3Aformat%28webp%29` into `filters:format(webp)`. Slashes stay encoded."""
    return _ENCODED_SEPARATOR.sub(lambda escape: unquote(escape[0]), option[0])


def _check_supported(parts: dict[str, str], layout: Layout, filters: Filters) -> None:
    """Raises UnsupportedOptions with the names of all options that this service can't apply."""
    refused = []
    if parts["debug"]:
        refused.append("debug")
    if parts["meta"] and parts["trim"]:
        refused.append("trim with meta")
    refused += filters.refused
    refused += impossible_with_trim(layout, filters)
    if refused:
        raise UnsupportedOptions(list(dict.fromkeys(refused)))


def _layout(parts: dict[str, str]) -> Layout:
    edges = re.split("[x:]", parts["area"] or "0x0:0x0")
    # thumbor reads a tolerance only after a corner.
    tolerance = whole(parts["tolerance"] or "0") if parts["corner"] else 0
    return Layout(
        trim=tolerance if parts["trim"] else None,
        area=Area(*map(whole, edges)),
        fits=bool(parts["fit"]),
        is_adaptive=bool(parts["adaptive"]),
        is_full=bool(parts["full"]),
        width=_side(parts["width"]),
        height=_side(parts["height"]),
        mirrors=bool(parts["mirror"]),
        flips=bool(parts["flip"]),
        alignment=_alignment(parts["horizontal"], parts["vertical"]),
        is_smart=bool(parts["smart"]),
    )


def _alignment(horizontal: str, vertical: str) -> Position | None:
    if not horizontal and not vertical:
        return None
    return _ALIGNMENTS[horizontal or "center"], _ALIGNMENTS[vertical or "middle"]


def _side(text: str) -> Side:
    return "orig" if text == "orig" else whole(text or "0")


def _address(text: str) -> str:
    """Returns the picture's address as a percent-encoded URL.

    thumbor decodes an address once. If escapes remain after that, the client had encoded the whole URL, so they are
    kept. Both `a.com/my%20cat.jpg` and `a.com%2Fmy%2520cat.jpg` become `a.com/my%20cat.jpg`.
    """
    try:
        decoded = unquote(text, errors="strict")
        has_escapes = unquote(decoded) != decoded
        address = quote(decoded, safe=f"{URL_PUNCTUATION}%" if has_escapes else URL_PUNCTUATION)
    except UnicodeError:
        raise InvalidParameter("path", "the picture's address must be percent-encoded UTF-8") from None
    return restore_slashes(address)
