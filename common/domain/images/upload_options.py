"""The options of an upload, and the JSON in which a ticket stores them.

A *ticket* lets somebody without a token upload with options that the owner has fixed. An *opt-in* is an option that
must be on before a certain format is accepted.
"""

import json
import re
from dataclasses import dataclass, field
from datetime import datetime

from common.domain.accounts.principal import Principal
from common.domain.accounts.ticket import Ticket
from common.domain.images.image import OriginCopy, Priority
from common.domain.images.labels import LABEL_NAMES, Labels
from common.domain.images.page_names import MAX_NAME_LENGTH
from common.domain.images.stored_privacy import privacy_fields, privacy_labels
from common.domain.images.window import Window
from common.domain.processings.processing import Processing, parse
from common.errors import Forbidden, InvalidParameter
from common.formats import OPT_INS, Format, Size

# A rendition's name, such as `thumb` or `hero-2x`.
NAME = rf"[a-z][a-z0-9_-]{{0,{MAX_NAME_LENGTH - 1}}}"
_NAME_PATTERN = re.compile(NAME)
_TIMES = (*Window._fields, "start_if_public")


@dataclass(frozen=True, slots=True, kw_only=True)
class UploadOptions:
    """What an upload asks for.

    Attributes:
        renditions: The processing of each name, in the order given.
        is_default: The request named no rendition, so `renditions` is the operator's default. That default may have
            changed when the request is repeated.
        sent_names: The names whose steps the owner has written out. The others have a preset or the default.
        replace: The image may take its key from an image with other bytes or steps.
        uncovers: It needn't hide what that image does.
        respects_trash: The upload is refused if it would publish a file that its owner has closed.
        original_size: The size that the image must get, if its file can be measured in two ways.
        keeps_pixels: Such a file is measured by its pixels, and not as on paper.
        copy: Set if a source has fetched the file.
        opt_ins: The opt-ins that are on.
        min_width, min_height: The smallest upright picture that a ticket accepts, in pixels.
    """

    renditions: dict[str, Processing]
    priority: Priority
    is_default: bool = False
    sent_names: tuple[str, ...] = ()
    labels: Labels = field(default_factory=Labels)
    key: str | None = None
    replace: bool = False
    uncovers: bool = False
    respects_trash: bool = False
    original_size: Size | None = None
    keeps_pixels: bool = False
    copy: OriginCopy | None = None
    opt_ins: frozenset[str] = OPT_INS
    min_width: int | None = None
    min_height: int | None = None

    @property
    def allowed_formats(self) -> list[Format]:
        """The formats to list in the message that refuses another format."""
        return [kind for kind in Format if kind.is_taken(self.opt_ins) and not kind.needs_extra]

    def check_large_enough(self, width: int, height: int) -> None:
        """Checks an upright picture's size against the minimum.

        Raises InvalidParameter if it is smaller.
        """
        if width < (self.min_width or 0) or height < (self.min_height or 0):
            sides = {"wide": self.min_width, "high": self.min_height}
            minimum = " and ".join(f"{pixels} {side}" for side, pixels in sides.items() if pixels)
            raise InvalidParameter("image", f"has only {width} × {height} pixels. Send one that is at least {minimum}.")

    def __post_init__(self) -> None:
        if self.replace and self.key is None:
            raise InvalidParameter("replace", "needs a key: send the key of the image that this one replaces")
        if self.uncovers and self.key is None:
            raise InvalidParameter("uncover", "needs a key: send the key of the image that this one replaces")


def check_name(name: str) -> None:
    """Raises InvalidParameter unless a rendition may have this name."""
    if not _NAME_PATTERN.fullmatch(name):
        raise InvalidParameter(
            "rendition",
            "write NAME=STEPS or the name of a preset; "
            "a name is up to 32 of a-z, 0-9, _ and -, and begins with a letter",
        )


def checked_original_size(text: str | None) -> Size | None:
    """Parses a size such as `1728x1100`. Raises InvalidParameter."""
    if not text:
        return None
    match = re.fullmatch(r"([0-9]{1,9})x([0-9]{1,9})", text)
    if match is None:
        raise InvalidParameter("original_size", "must be a width and a height in pixels, as in 1728x1100")
    return int(match[1]), int(match[2])


def checked_priority(text: str, caller: Principal, high_priority_role: str | None) -> Priority:
    """Returns the priority that the text names.

    Raises InvalidParameter if it names none, and Forbidden if the caller may not use it.
    """
    try:
        priority = Priority(text)
    except ValueError:
        raise InvalidParameter("priority", f"must be one of {', '.join(Priority)}") from None
    may_use_high = not high_priority_role or caller.is_admin or high_priority_role in caller.roles
    if priority is Priority.HIGH and not may_use_high:
        raise Forbidden(
            f"Only admins and the role {high_priority_role} may use priority=high; leave priority out for normal."
        )
    return priority


def options_as_text(options: UploadOptions, opt_ins: frozenset[str] = frozenset()) -> str:
    """Returns the options as the JSON that a ticket stores.

    Presets are written out, so that the ticket keeps its meaning when they change. `opt_ins` are the opt-ins that are
    on for the ticket's holders. They don't count for a direct upload, which `stored_options` gives all opt-ins.
    """
    renditions = {name: processing.canonical for name, processing in options.renditions.items()}
    terms = {
        "renditions": renditions,
        "is_default": options.is_default,
        "sent_names": options.sent_names,
        "priority": options.priority,
        **options.labels.given_labels(),
        **{name: value for name, value in privacy_fields(options.labels).items() if value is not None},
        "key": options.key,
        "replace": options.replace,
        "uncovers": options.uncovers,
        "respects_trash": options.respects_trash,
        "original_size": options.original_size,
        "min_width": options.min_width,
        "min_height": options.min_height,
        **{name: name in opt_ins for name in sorted(OPT_INS)},
    }
    return json.dumps(terms, default=datetime.isoformat)


def stored_options(ticket: Ticket) -> UploadOptions:
    """Reads the options that `options_as_text` has stored in a ticket."""
    terms = json.loads(ticket.terms)
    renditions = {name: parse(text, takes_all_pages=True) for name, text in terms["renditions"].items()}
    labels = {name: terms[name] for name in LABEL_NAMES if name in terms}
    labels["tags"] = tuple(labels.get("tags", ()))
    times = {name: datetime.fromisoformat(terms[name]) if name in terms else None for name in _TIMES}
    labels["public_until"] = times["public_until"]
    labels |= privacy_labels({"private": terms.get("private"), **times})
    return UploadOptions(
        renditions=renditions,
        is_default=terms.get("is_default", False),
        sent_names=tuple(terms.get("sent_names", ())),
        priority=Priority(terms["priority"]),
        labels=Labels(**labels),
        key=terms["key"],
        replace=terms.get("replace", False),
        uncovers=terms.get("uncovers", False),
        respects_trash=terms.get("respects_trash", False),
        opt_ins=frozenset(name for name in OPT_INS if ticket.is_direct or terms.get(name)),
        original_size=tuple(terms["original_size"]) if terms.get("original_size") else None,
        min_width=terms.get("min_width"),
        min_height=terms.get("min_height"),
    )
