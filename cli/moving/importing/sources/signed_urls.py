"""Removes from a URL what only grants access to its file, and so may change while the file stays the same.

A parameter that is kept by mistake costs a download, but one that is removed by mistake can hide a changed picture.
So a parameter is removed only if the URL shows that it belongs to a signature.
"""

import re
from urllib.parse import unquote

from cli.moving.importing.lists.cells import PICTURE_NAME, URL

# Each scheme is a pair of patterns: the parameter by which it is recognized, and its other parameters.
_SCHEMES = (
    # S3's version 4, and the stores that have copied it
    (
        r"x-(amz|goog|oss)-signature",
        r"x-(amz|goog|oss)-(algorithm|credential|date|expires|signedheaders|security-token)",
    ),
    # S3's version 2 and its copies, and CloudFront
    (r"(aws|oss)accesskeyid|googleaccessid|key-pair-id", r"signature|expires|policy|(x-amz-)?security-token"),
    # Azure's shared access signatures
    (r"sv", r"sig|s[eiprst]|sip|spr|srt|sdd|ses|scid|s[aku]oid|sktid|sk[estv]"),
    # Akamai's and Cloudinary's tokens
    (r"__token__|__cld_token__|hdnts", r""),
)
# Other servers use these names. A token may also say which file is meant, so they count only with a picture's name.
_USUAL_SIGNATURE = re.compile(r"signature|sig|s|token|hmac|md5")
_USUAL_EXPIRY = re.compile(r"expires|expiry|exp")
# A JSON Web Token has its expiry inside, as in Supabase's `token=eyJ…`.
_WEB_TOKEN = re.compile(r"token=eyJ[\w-]+\.[\w-]+\.[\w-]+")
# Cloudinary signs a URL with a segment such as `/s--Ai4Znfl3--/`.
_SIGNATURE_SEGMENT = re.compile(r"/s--[\w-]{8,32}--(?=/)")


def without_signature(address: str) -> str:
    """Returns a URL without its scheme, login, signature and fragment."""
    url = URL.match(address)
    if url is None:
        return address
    place, _, query = url["location"].partition("?")
    parameters = [parameter for parameter in query.split("&") if parameter]
    signing_names = _names_of_schemes({_name_of(parameter) for parameter in parameters})
    if PICTURE_NAME.search(url["path"]):
        signing_names |= _usual_names(parameters)
    kept = [parameter for parameter in parameters if _name_of(parameter) not in signing_names]
    return f"{_SIGNATURE_SEGMENT.sub('', place)}?{'&'.join(kept)}"


def _names_of_schemes(names: set[str]) -> set[str]:
    """Returns the names that belong to a known scheme which the URL uses."""
    found: set[str] = set()
    for marker, others in _SCHEMES:
        if any(re.fullmatch(marker, name) for name in names):
            found |= {name for name in names if re.fullmatch(f"{marker}|{others}", name)}
    return found


def _usual_names(parameters: list[str]) -> set[str]:
    """Returns the names of a signature that expires. One that never expires may well be the file's version."""
    names = {_name_of(parameter) for parameter in parameters}
    signatures = set(filter(_USUAL_SIGNATURE.fullmatch, names))
    expiries = set(filter(_USUAL_EXPIRY.fullmatch, names))
    if signatures and expiries:
        return signatures | expiries
    return {"token"} if any(map(_WEB_TOKEN.fullmatch, parameters)) else set()


def _name_of(parameter: str) -> str:
    return unquote(parameter.partition("=")[0]).lower()
