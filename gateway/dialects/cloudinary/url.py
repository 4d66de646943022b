"""Splits a Cloudinary URL into its parts, checks its signature, and writes such URLs.

    demo/image/upload/s--Ab3dEf9h--/c_fill,w_400/e_sharpen/v1700000000/shoes/red.jpg

This path has a cloud's name (the account), the *kind* `image/upload`, a signature, a *chain* of two transformations,
a version, the *public id* `shoes/red` (the picture's name) and an extension. Only the cloud's name and the public id
are required. The kind `image/fetch` has the address of a remote picture in place of the public id.
"""

import hashlib
import hmac
import re
from base64 import urlsafe_b64encode
from itertools import takewhile
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote, unquote

from common.domain.sources.cloudinary import Cloud
from common.domain.sources.source import NO_PICTURE
from common.errors import InvalidParameter, InvalidPath
from common.formats import EXTENSIONS
from gateway.dialects.cloudinary.parameters import is_transformation

MAX_CHARACTERS = 8_192
MAX_TRANSFORMATIONS = 30
# A message quotes at most this many characters of a URL.
_MAX_QUOTED_LENGTH = 40

SIGNATURE = re.compile(r"s--([\w-]{8}|[\w-]{32})--", re.ASCII)
_SHORT_SIGNATURE_LENGTH = 8

# Every kind that Cloudinary has, such as `image/upload/`, `video/private/` or the short form `iu/`. Unsupported kinds
# are matched too, so that they are refused and not mistaken for folders.
_KIND = re.compile(r"(?:(?:image|video|raw)/[a-z0-9_]+|iu|images|videos|files|(?:private|authenticated)_images)/")
_FETCH_KIND = "image/fetch/"
# A path of this kind ends with a name for search engines, which is no part of the public id and isn't signed:
# `images/shoes/red/red-sneakers.jpg` shows `shoes/red`.
_SEO_KIND = "images/"
_SUPPORTED_KINDS = ("image/upload/", "iu/", _SEO_KIND, _FETCH_KIND)

_SLASH = re.compile("/|%2[Ff]")
_VERSION = re.compile(r"v[0-9]{1,20}")
# Finds `https:` or `https%3A` at the start of a segment, as in `w_400/https://example.com/a.jpg`.
_ADDRESS_START = re.compile(r"(?:\A|/|%2F)(?P<scheme>https?(?::|%3A))", re.IGNORECASE)
# In `l_text:Open%20Sans_40:Hello,g_north`, these match `Open%20Sans_40`, and everything before the comma.
_FONT_NAME = re.compile(r"(?<=l_text:)[^:]*")
_TEXT_LAYER = re.compile(r"(?<![^,/])l_text:[^,/]*")
# An encoded comma that isn't followed by something like `g_`: the one in `Hi%2C Tom`, but not in `Hi%2Cg_north`.
# Decoding such a comma can't make it look like the start of another parameter.
_COMMA_IN_TEXT = re.compile(r"%2C(?![\w$]{0,40}_)")


class Url(NamedTuple):
    """The parts of a Cloudinary URL. A part that the URL lacks is empty."""

    cloud: str
    is_fetch: bool
    signature: str
    transformations: tuple[str, ...]  # decoded once
    version: str  # without the `v`
    target: str  # the public id, or the address to fetch; percent-encoded
    extension: str  # in lower case
    signed_text: str  # the transformations and the target as they were sent, which the signature covers

    @property
    def without_file(self) -> Url:
        """The parts that say what is made of the file."""
        return self._replace(signature="", version="", target="", signed_text="")


def split(path: str) -> Url:
    """Splits a path, from the cloud's name on and as it was sent.

    Raises InvalidParameter and ImageNotFound.
    """
    if len(path) > MAX_CHARACTERS:
        raise InvalidParameter("url", f"may have {MAX_CHARACTERS} characters")
    cloud, _, rest = path.partition("/")
    kind, rest = _split_off_kind(rest)
    signature, rest = _split_off_signature(rest)
    if kind == _FETCH_KIND:
        return _split_fetch(cloud, signature, rest)

    *segments, last_segment = _SLASH.split(rest)
    chain, version, folders = _split_middle(segments, may_have_folders=True)
    name, extension = without_extension(last_segment)
    public_id = "/".join(folders if kind == _SEO_KIND else [*folders, name])
    if not (public_id and name):
        raise InvalidPath(NO_PICTURE)
    file_name = f"{public_id}.{extension}" if extension else public_id
    return Url(
        cloud=cloud,
        is_fetch=False,
        signature=signature,
        transformations=tuple(map(unquote, chain)),
        version=version,
        target=public_id,
        extension=extension.lower(),
        signed_text="/".join([*chain, file_name]),
    )


def _split_fetch(cloud: str, signature: str, rest: str) -> Url:
    """Splits the part of an `image/fetch` path that follows the signature."""
    match = _ADDRESS_START.search(rest)
    if not match:
        raise InvalidParameter("image/fetch", "takes an address that begins with http:// or https://")
    segments = _SLASH.split(rest[: match.start()])
    address = rest[match.start("scheme") :]
    chain, version, folders = _split_middle(segments, may_have_folders=False)
    if folders:
        raise InvalidParameter("image/fetch", "takes the address right after the version")
    return Url(
        cloud=cloud,
        is_fetch=True,
        signature=signature,
        transformations=tuple(map(unquote, chain)),
        version=version,
        target=_normalize_address(address),
        extension="",
        signed_text="/".join([*chain, address]),
    )


def _split_off_kind(path: str) -> tuple[str, str]:
    """Returns the kind at the start of a path, which may be empty, and the rest of the path."""
    match = _KIND.match(path)
    if not match:
        return "", path
    kind = match[0]
    if kind not in _SUPPORTED_KINDS:
        name = kind.removesuffix("/")[:_MAX_QUOTED_LENGTH]
        raise InvalidParameter(name, "isn't supported here; only pictures of the types upload and fetch are")
    return kind, path.removeprefix(kind)


def _split_off_signature(path: str) -> tuple[str, str]:
    """Returns the signature at the start of a path, which may be empty, and the rest of the path."""
    segment, _, rest = path.partition("/")
    if match := SIGNATURE.fullmatch(segment):
        return match[1], rest
    return "", path


class _MiddleSegments(NamedTuple):
    """The segments between a path's signature and its file's name or address."""

    chain: list[str]
    version: str
    folders: list[str]


def _split_middle(segments: list[str], *, may_have_folders: bool) -> _MiddleSegments:
    """Divides segments such as `w_400`, `v17` and `shoes` into the chain, the version and the folders.

    Raises InvalidParameter.
    """
    segments = [segment for segment in segments if segment]
    for index, segment in enumerate(segments):
        if _VERSION.fullmatch(segment):
            chain = segments[:index]
            _check_chain(chain)
            return _MiddleSegments(chain, version=segment.removeprefix("v"), folders=segments[index + 1 :])

    # Without a version, the first segment that isn't a transformation begins the public id.
    chain = list(takewhile(_is_encoded_transformation, segments)) if may_have_folders else segments
    _check_chain(chain)
    return _MiddleSegments(chain, version="", folders=segments[len(chain) :])


def _is_encoded_transformation(segment: str) -> bool:
    return is_transformation(unquote(segment))


def _check_chain(chain: list[str]) -> None:
    if len(chain) > MAX_TRANSFORMATIONS:
        raise InvalidParameter("transformation", f"at most {MAX_TRANSFORMATIONS} may be chained")
    for segment in chain:
        if not _is_encoded_transformation(segment):
            excerpt = quote(segment[:_MAX_QUOTED_LENGTH], safe=punctuation, errors="replace")
            raise InvalidParameter("transformation", f"{excerpt} isn't one; write it as in c_fill,w_400,h_300")


def _normalize_address(encoded: str) -> str:
    """Returns the address to fetch: `https:/example.com/a.jpg%3Fv=2` becomes `https://example.com/a.jpg?v=2`.

    The SDKs percent-encode the address, and some proxies merge the two slashes after its scheme.
    """
    address = quote(unquote(encoded), safe=punctuation, errors="replace")
    return re.sub(r"\A([A-Za-z]+):/*", r"\1://", address)


def without_extension(name: str) -> tuple[str, str]:
    """Returns a name's stem and its extension. Only a known format's ending counts as an extension."""
    stem, _, ending = name.rpartition(".")
    if stem and ending.lower() in (*EXTENSIONS, "pdf"):
        return stem, ending
    return name, ""


def is_signed(cloud: Cloud, url: Url) -> bool:
    """Returns whether one of the SDKs could have made the URL's signature with the cloud's secret."""
    if not url.signature:
        return False
    length = len(url.signature)
    algorithms = ("sha256", "sha1") if length == _SHORT_SIGNATURE_LENGTH else ("sha256",)
    digests = [_digest(cloud, text, algorithm) for text in _signable_texts(url) for algorithm in algorithms]
    return any(hmac.compare_digest(digest[:length], url.signature) for digest in digests)


def _signable_texts(url: Url) -> set[str]:
    """Returns each text that an SDK might have signed for this URL. The SDKs differ in what they decode first."""
    # Most SDKs sign the path as it is sent, but with a font's name decoded.
    texts = {url.signed_text, _FONT_NAME.sub(lambda font: unquote(font[0]), url.signed_text)}

    # Go's SDK signs the decoded public id, and Ruby's the decoded transformations too. A decoded text is accepted only
    # if no escape is left in it. Otherwise somebody could encode the separator after a signed text layer, so that
    # the next parameter, such as a blur, became a part of the text while the signature still fitted.
    *chain, sent_target = url.signed_text.split("/", maxsplit=len(url.transformations))
    target = unquote(sent_target)
    if _has_escapes(target):
        return texts
    texts.add("/".join([*chain, target]))
    decoded_chain = [_with_text_commas_decoded(each) for each in url.transformations]
    if not any(map(_has_escapes, decoded_chain)):
        texts.add("/".join([*decoded_chain, target]))
    return texts


def _has_escapes(text: str) -> bool:
    return unquote(text) != text


def _with_text_commas_decoded(transformation: str) -> str:
    """Decodes the commas in a text layer's wording, which are encoded twice in a URL."""
    return _TEXT_LAYER.sub(lambda layer: _COMMA_IN_TEXT.sub(",", layer[0]), transformation)


def _digest(cloud: Cloud, text: str, algorithm: str) -> str:
    """Returns the whole digest in Base64. A signature is its first 8 or 32 characters."""
    message = (text + cloud.api_secret).encode(errors="replace")
    return urlsafe_b64encode(hashlib.new(algorithm, message).digest()).decode()


def signature_segment(cloud: Cloud, signed_text: str) -> str:
    """Returns `s--SIGNATURE--` as the SDKs write it by default."""
    signature = _digest(cloud, signed_text, "sha1")[:_SHORT_SIGNATURE_LENGTH]
    return f"s--{signature}--"


def delivery_path(
    cloud: Cloud, public_id: str, version: int, extension: str, transformation: str = "", *, is_signed: bool
) -> str:
    """Returns the path of a picture from the cloud's name on, which `split` reads back as exactly this public id.

    `transformation` is written as in a URL. Raises InvalidParameter if a part of it isn't a transformation.
    """
    encoded = quote(transformation[: MAX_CHARACTERS + 1], safe="/:,%;$!@()", errors="replace")
    chain = [segment for segment in _SLASH.split(encoded) if segment]
    _check_chain(chain)
    file_name = _file_name(public_id, extension)
    segments = [cloud.name, "image/upload"]
    if is_signed:
        segments.append(signature_segment(cloud, "/".join([*chain, file_name])))
    return "/".join([*segments, *chain, f"v{version}", file_name])


def _file_name(public_id: str, extension: str) -> str:
    """Returns the end of a path: the percent-encoded public id, and the extension if there is one."""
    name = quote(public_id, safe="/:")
    if extension:
        return f"{name}.{extension}"
    # Write the public id `logo.png` as `logo%2Epng`, or `split` would take its ending for an extension.
    stem, ending = without_extension(name)
    return f"{stem}%2E{ending}" if ending else name
