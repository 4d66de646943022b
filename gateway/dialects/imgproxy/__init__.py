"""Reads imgproxy's URLs: `/SIGNATURE/option:argument/…/ADDRESS`. docs/reference/imgproxy.md lists the options.

path.py separates the options from the address, and option_parser.py reads them into `Options`. picture_request.py turns
them into the `UrlOptions` that all dialects share. Later, when the original is known, geometry.py computes the sizes
that imgproxy would make, and steps.py writes the steps.

A URL may chain several *pipelines* with `-`, as in `w:300/-/bl:2`. Each works on the result of the previous one.
"""

import hmac
from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache
from itertools import takewhile
from typing import NamedTuple

from common.domain.base64url import to_base64url
from common.domain.processings.processing import Processing
from common.domain.steps.output import to_second
from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects import CACHED_OPTIONS, UrlOptions
from gateway.dialects.imgproxy.config import Config
from gateway.dialects.imgproxy.info import read_info
from gateway.dialects.imgproxy.option_parser import read_options
from gateway.dialects.imgproxy.options import Options
from gateway.dialects.imgproxy.path import read_address, split_options, to_bytes, undo_proxy_changes
from gateway.dialects.imgproxy.picture_request import picture_request
from gateway.dialects.imgproxy.trim import impossible_with_trim
from gateway.dialects.other_files import no_picture

__all__ = ["Config", "is_valid_signature", "parse", "parse_info"]

MAX_PATH = 8_192
# Names the download for an encrypted address, because the file's real name would reveal a part of that address.
_NEUTRAL_FILENAME = "image"


class _Meaning(NamedTuple):
    """What a URL's options ask for. If some are `unsupported`, that is at most the unchanged file."""

    options: UrlOptions
    unsupported: tuple[str, ...] = ()


def is_valid_signature(config: Config, signature: str, path: str) -> bool:
    """Returns whether one of the signing keys made the signature.

    `path` is the part after the signature, with its leading slash. A proxy may have changed the path after it was
    signed, so the path is also tried with those changes undone.
    """
    if len(path) > MAX_PATH:
        return False
    for signed_path in {path, undo_proxy_changes(path)}:
        for key, salt in config.keys:
            digest = hmac.digest(key, salt + to_bytes(signed_path), "sha256")
            expected = to_base64url(digest[: config.signature_size])
            if hmac.compare_digest(expected.encode(), to_bytes(signature)):
                return True
    return False


def parse(
    path: str,
    config: Config,
    *,
    is_signed: bool = True,
    may_decrypt: bool = False,
    is_listed: Callable[[str], bool] = lambda _: False,
) -> UrlOptions:
    """Returns what an imgproxy URL asks for.

    The result's `processing` is called later, with the original. That call raises SignatureNeeded if an unsigned URL
    chains pipelines beyond the limits of unsigned_chains.py.

    Args:
        path: The part after the signature, with its leading slash.
        config: The operator's settings.
        is_signed: Whether the URL has the rights of a signed one.
        may_decrypt: Whether the caller has checked the signature, so that an encrypted address may be read.
        is_listed: Tells whether the `files` of a source list an address. Only then may `raw` ask for its file.

    Raises:
        InvalidParameter: An option or the address is wrong.
        UnsupportedOptions: The URL needs an option that this service lacks.
        InvalidLink: The address is encrypted, and may not be decrypted.
    """
    option_segments, address_segments = split_options(_segments(path), config)
    address = read_address(address_segments, config, may_decrypt=may_decrypt)
    if address.extension:
        option_segments.append(f"format:{address.extension}")
    meaning = _read_meaning(tuple(option_segments), config, is_signed=is_signed)

    options = meaning.options
    unsupported = [*meaning.unsupported, "enc"] if address.is_undecrypted else meaning.unsupported
    # `raw` asks for the original's bytes. It counts as unsupported unless the operator allows that for this file.
    if unsupported and not ("raw" in unsupported and is_listed(address.url)):
        raise UnsupportedOptions(list(unsupported))
    default_filename = _NEUTRAL_FILENAME if address.is_encrypted else None
    return replace(options, address=address.url, filename=options.filename or default_filename)


@lru_cache(maxsize=CACHED_OPTIONS)
def _read_meaning(segments: tuple[str, ...], config: Config, *, is_signed: bool) -> _Meaning:
    options = read_options(
        list(segments), config.named_presets, is_signed=is_signed, max_animation_frames=config.max_animation_frames
    )
    file_request = _file_request(options, config)
    if unsupported := _unsupported_options(options):
        return _Meaning(file_request, unsupported)
    return _Meaning(picture_request(file_request, options, config, is_signed=is_signed))


def parse_info(path: str, config: Config, *, is_signed: bool = True, may_decrypt: bool = False) -> UrlOptions:
    """Returns what an `/info/` URL asks for. The arguments and errors are the same as for `parse`."""
    segments = _segments(path)
    option_segments = list(takewhile(lambda segment: ":" in segment, segments))
    info = read_info(option_segments)
    address = read_address(segments[len(option_segments) :], config, may_decrypt=may_decrypt)
    if address.is_undecrypted:
        raise UnsupportedOptions(["enc"])

    options = read_options(info.picture_options, config.named_presets, is_signed=is_signed)
    page = options.page + 1  # imgproxy counts pages from 0
    second = None if options.second is None else to_second(abs(options.second))
    return UrlOptions(
        processing=lambda _: Processing(),
        page=page,
        address=address.url,
        expires_at=options.expires_at,
        max_age_seconds=config.ttl_seconds,
        # A description applies no effect, so the effects in its presets need no signature.
        rights=options.rights._replace(signed_only=()),
        description=info.description._replace(page=page, second=second),
        ignored=tuple(dict.fromkeys(info.ignored)),
    )


def _segments(path: str) -> list[str]:
    """Splits a path at its slashes. Raises InvalidParameter if the path is too long."""
    if len(path) > MAX_PATH:
        raise InvalidParameter("path", f"may have {MAX_PATH} characters")
    return undo_proxy_changes(path).removeprefix("/").split("/")


def _file_request(options: Options, config: Config) -> UrlOptions:
    """Returns the request for the unchanged file, with the headers that a picture needs too."""
    return UrlOptions(
        processing=no_picture,
        is_file=True,
        expires_at=options.expires_at,
        max_age_seconds=config.ttl_seconds,
        filename=options.filename,
        is_attachment=options.is_attachment,
    )


def _unsupported_options(options: Options) -> tuple[str, ...]:
    """Returns the names of the URL's options that this service can't apply."""
    unsupported: list[str] = []
    for pipeline in options.pipelines:
        unsupported += pipeline.unsupported.values()
        unsupported += impossible_with_trim(pipeline)
    return tuple(dict.fromkeys(unsupported))
