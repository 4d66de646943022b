"""Defines and checks the fields of one source.

A source shows the pictures of an origin (a folder, bucket or web server) at /s/NAME/PATH. A step is one operation on
a picture, such as `blur`.

No error shows a value, because an origin may contain a password.
"""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Annotated, Self
from urllib.parse import quote, unquote, urlencode, urlsplit

from pydantic import BaseModel, Field, SecretStr, ValidationInfo, field_validator, model_validator

from common.config.cloudinary import PRESET_NAME, OnePreset, credentials
from common.config.source_fields.addresses import ENDPOINT, HostName, normalize_origin
from common.config.value_parsing import YEAR_SECONDS, AddressingStyle, parse_value, strip_quotes
from common.domain.images.label_checks import LONGEST_KEY, folded
from common.domain.sources.file_types import FILE_TYPES, RUN_BY_BROWSERS
from common.domain.sources.ignored_files import can_be_shown
from common.domain.sources.source import decoded_path
from common.domain.steps.unsigned import FREE_STEPS, FURTHER_STEPS
from common.errors import ImageNotFound
from common.formats import EXTENSIONS
from common.runtime.plugins import plugin_steps

_MAX_OWNER_LENGTH = 255
# Matches `gs://photos/`, but no address with a login (`//user@host`), a query or a fragment.
_ALIAS = re.compile(r"(?![^/]*//[^/]*@)[^?#]{0,1000}")
_BUCKET_FIELDS = ("endpoint", "access_key", "secret_key", "region", "addressing_style")


class SourceFields(BaseModel, extra="forbid", frozen=True, defer_build=True, coerce_numbers_to_str=True):
    """One source as the operator has written it in SOURCES, checked and normalized.

    Attributes:
        origin: The folder, bucket or web server that has the pictures. Without one, the source shows uploads.
        public: Whether URLs work without a signature.
        files: The extensions of other files, which are sent as they are.
        dot_folders: The folders that are shown although their names begin with a dot.
        fallback: The path of the picture that is shown in place of a missing one.
        unsigned: The further steps that a URL may use without a signature.
        defaults: A query that applies to every URL, as in `auto=format&q=70`. gateway/url_settings/ checks it.
        aliases: Other beginnings of addresses that stand for the origin.
        missing: The origin's responses, besides 404 and 410, which mean that a file is gone.
    """

    origin: SecretStr | None = None
    public: bool = False
    pdf: bool = False
    video: bool = False
    raw: bool = False
    files: tuple[str, ...] = ()
    dot_folders: tuple[str, ...] = ()
    owner: str | None = None
    key_prefix: str | None = None
    host: HostName | None = None
    max_age: int = Field(3600, ge=0, le=YEAR_SECONDS)
    fallback: str | None = None
    widths: tuple[Annotated[int, Field(ge=1, le=65_535)], ...] = ()
    new_per_minute: int = Field(600, ge=1, le=1_000_000_000)
    max_bytes: int = Field(10 << 30, ge=1, lt=1 << 63)
    unsigned: tuple[str, ...] = ()
    defaults: str = ""
    imgix_token: SecretStr | None = None
    aliases: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    endpoint: str | None = None
    access_key: SecretStr | None = None
    secret_key: SecretStr | None = None
    region: str | None = None
    addressing_style: AddressingStyle | None = None
    cloudinary_url: SecretStr | None = None
    upload_presets: dict[str, OnePreset] = {}

    @property
    def address(self) -> str | None:
        """The origin without a user and password."""
        if not self.origin:
            return None
        return re.sub(r"^(https?://)[^/]*@", r"\1", self.origin.get_secret_value())

    @property
    def login(self) -> tuple[str, str] | None:
        """The user and password in a web origin."""
        if not self.origin or self.origin.get_secret_value() == self.address:
            return None
        parts = urlsplit(self.origin.get_secret_value())
        return unquote(parts.username or ""), unquote(parts.password or "")

    @property
    def folder(self) -> Path | None:
        """The path of an origin on this disk."""
        if not self.address or not self.address.startswith("/"):
            return None
        return Path(self.address)

    @property
    def bucket(self) -> tuple[str, str] | None:
        """The name and the prefix of an origin in S3."""
        if not self.address or not self.address.startswith("s3://"):
            return None
        name, _, prefix = self.address.removeprefix("s3://").partition("/")
        return name, unquote(prefix)

    @field_validator("*", mode="before")
    @classmethod
    def _parse_field(cls, value: object, info: ValidationInfo) -> object:
        """Turns the ways in which a field may be written into the form that pydantic expects."""
        name = info.field_name or ""
        if name in ("aliases", "missing"):
            # `parse_value` would drop an empty item, but "" is a valid alias.
            return _split_at_commas(value)
        if name == "defaults" and isinstance(value, dict):
            value = _to_query_string(value)
        if name == "upload_presets":
            value = _presets_by_name(value)

        value = parse_value(name, cls.model_fields[name].annotation, value)
        if name == "widths" and isinstance(value, int):
            return [value]
        return value

    @field_validator("origin")
    @classmethod
    def _normalize_origin(cls, value: SecretStr | None) -> SecretStr | None:
        if not value:
            return value
        return SecretStr(normalize_origin(strip_quotes(value.get_secret_value())))

    @field_validator("owner")
    @classmethod
    def _check_owner(cls, value: str | None) -> str | None:
        if value is not None and not _is_account_id(value):
            raise ValueError("must be an account's id, which is `sub` in its tokens")
        return value

    @field_validator("key_prefix")
    @classmethod
    def _normalize_key_prefix(cls, value: str | None) -> str | None:
        if not value:
            return value
        if len(value) >= LONGEST_KEY - 1 or not value.isprintable():
            raise ValueError("must be the beginning of a key, as in shop/")
        # Without a slash, `shop` would also show the keys under `shop-drafts/`.
        return f"{value}/" if value[-1].isalnum() else value

    @field_validator("fallback")
    @classmethod
    def _normalize_fallback(cls, value: str | None) -> str | None:
        if value is None:
            return None
        path = value.removeprefix("./").lstrip("/")
        try:
            return decoded_path(quote(path))
        except ImageNotFound, UnicodeError:
            raise ValueError("must be the path of a picture within the source, as in missing.png") from None

    @field_validator("widths")
    @classmethod
    def _sort_widths(cls, value: tuple[int, ...]) -> tuple[int, ...]:
        return tuple(sorted(set(value)))

    @field_validator("files")
    @classmethod
    def _normalize_file_extensions(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        """Accepts the usual spellings: `*.PDF` becomes `pdf`, and `.tar.gz` becomes `gz`."""
        extensions = [written.lower().lstrip("*.").removeprefix("tar.") for written in value]
        for extension in extensions:
            _check_file_extension(extension)
        return _without_duplicates(extensions)

    @field_validator("dot_folders")
    @classmethod
    def _normalize_dot_folders(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        names = [folded(written.strip("/")) for written in value]
        if not all(can_be_shown(name) and not re.search("[/*]", name) for name in names):
            raise ValueError(
                "takes whole names of folders that begin with a dot, as in .renditions, but no recycle bin or snapshot"
            )
        return _without_duplicates(names)

    @field_validator("unsigned")
    @classmethod
    def _expand_unsigned_steps(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        """Checks the names of the steps that URLs may use without a signature, and expands `all`."""
        names = tuple(name.lower().replace("_", "-") for name in value)
        # FURTHER_STEPS need a signature unless they are named here. FREE_STEPS never do, so naming them is harmless.
        signed_steps = (*FURTHER_STEPS, *(step.name for step in plugin_steps()))
        accepted = (*signed_steps, *FREE_STEPS, "all")
        first_unknown = next((name for name in names if name and name not in accepted), None)
        if first_unknown:
            advice = f"If {first_unknown[:32]!r} is a plugin's step, install that"
            raise ValueError(f"takes a list of these: {', '.join(signed_steps)}, or all. {advice}")
        # If a plugin has a step called `all`, the word means only that step.
        if "all" in names and "all" not in signed_steps:
            return signed_steps
        return names

    @field_validator("defaults")
    @classmethod
    def _normalize_defaults(cls, value: str) -> str:
        return value.removeprefix("?")

    @field_validator("aliases")
    @classmethod
    def _normalize_aliases(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        return _without_duplicates(_normalize_alias(alias) for alias in value)

    @field_validator("missing")
    @classmethod
    def _check_missing_responses(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        responses = tuple(response.lower() for response in value)
        if any(response not in ("403", "html", "redirect") for response in responses):
            raise ValueError("must be a list of 403, html and redirect; 404 and 410 always mean that a file is gone")
        return responses

    @field_validator("endpoint")
    @classmethod
    def _normalize_endpoint(cls, value: str | None) -> str | None:
        if value is None:
            return None
        value = value.lower().rstrip("/")
        if not ENDPOINT.fullmatch(value):
            raise ValueError("must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
        return value

    @field_validator("region")
    @classmethod
    def _check_region(cls, value: str | None) -> str | None:
        if value is not None and not re.fullmatch(r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?", value):
            raise ValueError("must be the name of a region, as in eu-west-1")
        return value

    @field_validator("cloudinary_url")
    @classmethod
    def _check_cloudinary_url(cls, value: SecretStr | None) -> SecretStr | None:
        if value:
            credentials(value.get_secret_value())  # raises ValueError for a malformed URL
        return value

    @model_validator(mode="after")
    def _check_cloudinary_fields(self) -> Self:
        if self.cloudinary_url and self.origin:
            raise ValueError(
                "origin: a source with cloudinary_url has none. Bring its pictures with `image-processor import`"
            )
        if self.upload_presets and not self.cloudinary_url:
            raise ValueError("upload_presets: is only for a source with cloudinary_url")
        if not all(PRESET_NAME.fullmatch(name) and name.strip(".") for name in self.upload_presets):
            raise ValueError("upload_presets: a name may have 1 to 128 letters, digits, dots, _ and -")
        return self

    @model_validator(mode="after")
    def _check_files_have_origin(self) -> Self:
        if self.files and not self.origin:
            raise ValueError("files: needs an origin, because uploads are never sent as files")
        return self

    @model_validator(mode="after")
    def _check_bucket_fields(self) -> Self:
        for name in _BUCKET_FIELDS:
            if getattr(self, name) and not self.bucket:
                raise ValueError(f"{name}: is only for an origin that begins with s3://")
        if bool(self.access_key) != bool(self.secret_key):
            raise ValueError("access_key and secret_key: set both or neither")
        return self


class TrialSource(SourceFields, frozen=True):
    """A source of `standalone --source`, whose images the demo user may see.

    This is a class and not a field, so that SOURCES can't give the demo user that access.
    """


def quote_unless_secret(name: object, lead_in: str) -> str:
    """Returns a phrase for an error message, such as ", unlike 'my shop'", or "" if the name may hold a secret.

    A missing quote or comma in SOURCES can make a password part of a name, so only short, plain names are shown.
    """
    return f"{lead_in}{name!r}" if re.fullmatch(r"[\w .-]{1,80}", str(name)) else ""


def _split_at_commas(value: object) -> object:
    if isinstance(value, list | tuple):
        return value
    return re.split(r"\s*,\s*", str(value).strip())


def _to_query_string(parameters: dict[str, object]) -> str:
    """Turns `{"auto": ["format", "compress"], "q": 70}` into a query string."""
    flat = {}
    for name, value in parameters.items():
        flat[name] = ",".join(map(str, value)) if isinstance(value, list) else value
    return urlencode(flat)


def _presets_by_name(value: object) -> object:
    """Turns a list of names into upload presets without options. Mappings and JSON stay as they are."""
    if isinstance(value, list):
        return dict.fromkeys(map(str, value))
    if isinstance(value, str) and not value.lstrip().startswith("{"):
        return dict.fromkeys(re.split(r"\s*,\s*", value.strip()))
    return value


def _is_account_id(text: str) -> bool:
    is_plain_text = text.isascii() and text.isprintable()
    return is_plain_text and 1 <= len(text) <= _MAX_OWNER_LENGTH and text != "*"


def _check_file_extension(extension: str) -> None:
    """Raises ValueError unless a source may send files of this type as they are."""
    if extension in FILE_TYPES:
        return
    if extension in RUN_BY_BROWSERS:
        raise ValueError(
            f"can't have {extension}: a browser may run scripts in such a file, with the rights of this host"
        )
    if extension in EXTENSIONS:
        raise ValueError(
            f"can't have {extension}: pictures are shown anyway, and their originals may hold a place or a name"
        )
    raise ValueError(
        f"takes a list of these extensions{quote_unless_secret(extension, ', unlike ')}: {', '.join(FILE_TYPES)}"
    )


def _normalize_alias(alias: str) -> str:
    """Returns the alias with a slash at its end, or "" for the alias that matches paths without a host."""
    if not alias.isprintable() or not _ALIAS.fullmatch(alias):
        raise ValueError(
            'must be beginnings of addresses, as in gs://photos/, without a password, ? or #; or "" for bare paths'
        )
    if alias in ("", "/"):
        return ""
    return alias.removesuffix("/") + "/"


def _without_duplicates(items: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(items))
