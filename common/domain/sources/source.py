"""A *source* serves pictures by path, below `/s/NAME/`.

It shows the files at its *origin*, which is a web server, a bucket or a folder. A file that was fetched becomes an
image, the *copy*. The source also shows its owner's uploads whose image key begins with its `key_prefix`.

For example, with the origin `https://example.com/media/` and the key prefix `shop/`, the path `shoes/red.jpg` means the
image with the key `shop/shoes/red.jpg`, or else the file `https://example.com/media/shoes/red.jpg`.
"""

import hashlib
import re
import unicodedata
import zlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import quote, unquote

from common.domain.images.image import KeyedOriginal
from common.domain.images.label_checks import LONGEST_KEY
from common.domain.processings.processing import Processing
from common.domain.sources.cloudinary import Cloud, is_free, is_overwritten
from common.domain.sources.file_types import extension_of
from common.domain.sources.ignored_files import is_ignored_path, without_dot_folders
from common.errors import InvalidPath
from common.formats import MEASURED_EXTENSIONS, opt_ins_of

PREFIX = "/s/"
NO_PICTURE = "There is no picture at this path."
# A backslash could lead out of a folder on Windows. Control characters and surrogates can't be part of an image key.
_UNSAFE_CHARACTER = re.compile(r"[\\\x00-\x1f\x7f-\x9f\ud800-\udfff]")
# A web server may treat `+` differently from `%2B`, and `%2F` differently from `/`. So these keep their spelling.
_PLUS_OR_ENCODED_SLASH = re.compile(r"(\+|%2[Ff])")
# A file that is fetched with a query or a special spelling (see `SourcePath`) gets a copy of its own. The key of that
# copy ends with this mark and a hash. No valid path contains the mark, so a visitor can't ask for the copy by its key.
DIGEST_MARK = "\\"


class DefaultPreset(NamedTuple):
    """The settings that say what imgproxy's preset `default` does."""

    presets: tuple[str, ...]
    base_url: str
    watermark_address: str
    watermark_opacity: float


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Source:
    """A place from which pictures are fetched, and the rules for showing them.

    Attributes:
        origin: Begins with `http://`, `https://` or `s3://`, or is a folder's absolute path. It ends with a slash.
        public: The source's URLs work without a signature.
        pdf: The source also renders the pages of PDFs. `video` and `raw` do the same for videos and camera raw files.
        files: The extensions of the files that the source sends unchanged, such as `mp4`.
        dot_folders: The folders that are shown although their names begin with a dot, in lower case and NFC.
        fallback: The path of the picture that stands in for a missing picture.
        widths: The widths that unsigned requests get, ascending. Empty if any width is allowed.
        new_per_minute: The budget for the fetches and renders that unsigned requests cause.
        defaults: The parameters that apply to every URL, as a query string.
        default_preset: Set if imgproxy's preset `default` has *protections*: watermarks or hidden areas. They apply to
            every source.
        is_protected: `defaults` or `default_preset` have protections.
        protected_twin: For a source without protections, the name of a protected source with the same origin.
            Unsigned addresses go to that twin, so that they can't bypass its protections.
        aliases: Other URL prefixes that stand for the origin. An empty alias stands for paths without a prefix.
        missing: The kinds of OriginRefused, such as "403", that count as a missing file.
        private_paths: The path prefixes that belong to private sources, as `normalize_for_matching` returns them.
        cloud: Set if the source offers Cloudinary's API and URLs.
        is_trial: The source comes from `standalone --source`, and not from the configuration.
    """

    name: str
    owner: str
    key_prefix: str
    origin: str | None = None
    public: bool = False
    pdf: bool = False
    video: bool = False
    raw: bool = False
    files: frozenset[str] = frozenset()
    dot_folders: frozenset[str] = frozenset()
    host: str | None = None
    max_age_seconds: int = 3600
    fallback: str | None = None
    widths: tuple[int, ...] = ()
    new_per_minute: int = 600
    max_bytes: int = 10 << 30
    unsigned: frozenset[str] = frozenset()
    defaults: str = ""
    default_preset: DefaultPreset | None = None
    is_protected: bool = False
    protected_twin: str | None = None
    imgix_token: str | None = field(default=None, repr=False)
    aliases: tuple[str, ...] = ()
    missing: frozenset[str] = frozenset()
    private_paths: tuple[str, ...] = ()
    cloud: Cloud | None = None
    is_trial: bool = False

    @property
    def is_folder(self) -> bool:
        return self.origin is not None and self.origin.startswith("/")

    @property
    def is_bucket(self) -> bool:
        return self.origin is not None and self.origin.startswith("s3://")

    @property
    def is_web(self) -> bool:
        return self.origin is not None and self.origin.startswith(("http://", "https://"))

    @property
    def opt_ins(self) -> frozenset[str]:
        """The names of the optional formats that the source has enabled: `pdf`, `video` or `raw`."""
        return opt_ins_of(pdf=self.pdf, video=self.video, raw=self.raw)

    def is_private_path(self, path: str) -> bool:
        """Whether a decoded path lies within a private source."""
        return bool(self.private_paths) and normalize_for_matching(path).startswith(self.private_paths)

    def ignores(self, path: str) -> bool:
        """Whether the origin is a folder, and its file at a decoded path is a dot file, recycled or the like."""
        return self.is_folder and is_ignored_path(path, self.dot_folders)

    def has_listed_extension(self, path: str) -> bool:
        """Whether the extension of a decoded path is listed in `files`."""
        return bool(self.files) and extension_of(path) in self.files

    def may_send_unchanged(self, path: str) -> bool:
        """Whether the source may send the file at a decoded path unchanged.

        Callers must repeat this check for the path to which a symbolic link or a redirect leads.
        """
        if not self.has_listed_extension(path):
            return False
        # Some web servers ignore what follows a semicolon, and would send `secrets.yml` for `secrets.yml;.txt`.
        name = path.rpartition("/")[2]
        if self.is_web and not self.has_listed_extension(name.partition(";")[0]):
            return False
        has_dot_name = any(each.startswith(".") for each in without_dot_folders(path, self.dot_folders))
        return not (has_dot_name or self.ignores(path) or self.is_private_path(path))

    def can_rasterize(self, path: str) -> bool:
        """Whether a decoded path names a PDF, a video or a raw file of which the source shows pictures."""
        kind = MEASURED_EXTENSIONS.get(extension_of(path))
        return kind is not None and kind.is_taken(self.opt_ins)

    def names_later_upload(self, version: str, image: KeyedOriginal) -> bool:
        """Whether the version in a URL proves that a later upload has replaced this image.

        Only a Cloudinary version, such as `v1700000000`, can prove that, because it is the time of the upload.
        """
        return self.cloud is not None and is_overwritten(image, version)

    def is_free_variant(self, image: KeyedOriginal, steps: Processing) -> bool:
        """Whether the source makes this variant without charging its budget."""
        if self.cloud is None:
            return False
        public_id = (image.key or "").removeprefix(self.key_prefix)
        return is_free(self.cloud, public_id, image, steps)

    def key_of(self, path: str) -> str:
        """Returns the key of the image that a decoded path shows.

        Raises ImageNotFound if it is too long for a key.
        """
        if len(self.key_prefix) + len(path) > LONGEST_KEY:
            raise InvalidPath(NO_PICTURE)
        return self.key_prefix + path


class SourcePath(NamedTuple):
    """Identifies a file of a source.

    A path has a *special spelling* if its URL has `+`, `%2F` or `//`, which decoding would lose although the origin
    may care. A path with neither a special spelling nor a query is *plain*.

    Attributes:
        path: Decoded, and without empty segments, such as `a+b/c d.jpg`.
        special_spelling: The percent-encoded path as the URL spells it, such as `a+b//c%20d.jpg`. Empty if the URL has
            no special spelling.
        query: The query that a signed URL passes on to the origin. For a bucket, that is `versionId=…`.
    """

    source: Source
    path: str
    special_spelling: str = ""
    query: str = ""

    @property
    def is_plain(self) -> bool:
        """Whether the path has neither a special spelling nor a query."""
        return not (self.special_spelling or self.query)

    @property
    def plain(self) -> SourcePath:
        """The same path without its special spelling and its query."""
        return SourcePath(self.source, self.path)

    @property
    def usual_spellings(self) -> tuple[SourcePath, ...]:
        """The plain path, and then the one with `+` as people write it, if the file's name has that sign."""
        if "+" not in self.path:
            return (self.plain,)
        return self.plain, SourcePath(self.source, self.path, quote(self.path, safe="/+"))

    @property
    def target(self) -> str:
        """The percent-encoded path and query to request from the origin. Empty for a plain path."""
        if not self.query:
            return self.special_spelling
        encoded = self.special_spelling or quote(self.path)
        return f"{encoded}?{self.query}"

    @property
    def has_ambiguous_plus(self) -> bool:
        """Whether the path differs from its canonical form only by `+`, which the origin may read as a space."""
        return self.special_spelling.replace("+", "%2B") == quote(self.path)

    @property
    def key(self) -> str:
        """The key of the file's copy.

        Raises ImageNotFound if the path is too long for a key.
        """
        key = self.source.key_of(self.path)
        if self.is_plain:
            return key
        suffix = DIGEST_MARK + hashlib.sha256(self.target.encode()).hexdigest()[:32]
        return key[: LONGEST_KEY - len(suffix)] + suffix

    @property
    def fingerprint(self) -> str:
        """A hash of the origin and the path, which is stored at the start of a copy's validator.

        The *validator* tells whether the origin's file has changed. If the operator changes the source's origin, the
        stored hash no longer matches, so the copies from the former origin aren't served.
        """
        address = unquote(f"{self.source.origin}{self.path}")
        return f"{zlib.crc32(address.encode()):08x} "


def path_of_copy(sources: Iterable[Source], upload: KeyedOriginal) -> SourcePath | None:
    """Returns the path from which a copy was fetched.

    Returns None for an upload, a retired copy, and the copy of a path with a query or a special spelling.
    """
    if upload.copy is None or upload.key is None or DIGEST_MARK in upload.key:
        return None
    for source in sources:
        if source.origin and source.owner == upload.owner and upload.key.startswith(source.key_prefix):
            source_path = SourcePath(source, upload.key.removeprefix(source.key_prefix))
            if upload.copy.validator.startswith(source_path.fingerprint):
                return source_path
    return None


def decoded_path(encoded: str) -> str:
    """Removes the percent-encoding and the empty segments of a path: `a//b%20c.jpg` gives `a/b c.jpg`.

    Raises ImageNotFound if the path could lead out of the source, or ends with a slash.
    """
    try:
        segments = unquote(encoded, errors="strict").split("/")
    except UnicodeDecodeError:
        raise InvalidPath(NO_PICTURE) from None
    if not segments[-1] or any(segment in (".", "..") or _UNSAFE_CHARACTER.search(segment) for segment in segments):
        raise InvalidPath(NO_PICTURE)
    return "/".join(filter(None, segments))


def path_in(source: Source, encoded: str, query: str = "") -> SourcePath:
    """Parses a percent-encoded path within a source.

    Raises ImageNotFound if the path leads out of the source, or into a private source.
    """
    # A script's address may end with a slash, as in `thumbs/?id=7`.
    path = decoded_path(encoded.removesuffix("/") if query else encoded)
    if source.is_private_path(path):
        raise InvalidPath(NO_PICTURE)
    spelling = _spelling_for_origin(source, encoded, path)
    is_canonical = spelling == quote(path)
    return SourcePath(source, path, "" if is_canonical else spelling, query)


def _spelling_for_origin(source: Source, encoded: str, path: str) -> str:
    """Re-encodes a path in the standard way, but keeps the spellings that can matter to this kind of origin.

    For a web server, `%61+b%2fc` gives `a+b%2Fc`. For a bucket or a folder, it gives `a%2Bb/c`.
    """
    if source.is_web:
        pieces = _PLUS_OR_ENCODED_SLASH.split(encoded)  # every second piece is `+` or `%2F`
        return "".join(piece.upper() if index % 2 else quote(unquote(piece)) for index, piece in enumerate(pieces))
    if source.is_bucket:
        return quote(unquote(encoded))  # an object's key may have empty segments
    return quote(path)


def normalize_for_matching(path: str) -> str:
    """Returns the same text for all spellings of a decoded path that some server treats as one.

    Servers may ignore case, Unicode forms, empty segments, what follows a semicolon, and dots and spaces at a segment's
    end. For example, `Private.//A+b.jpg` becomes `private/a b.jpg`.
    """
    folded = unicodedata.normalize("NFKC", path).casefold().replace("+", " ")
    *folders, name = folded.split("/")
    trimmed = [folder.partition(";")[0].rstrip(". ") for folder in folders]
    return "/".join([*filter(None, trimmed), name])
