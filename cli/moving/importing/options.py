"""The options of `image-processor import` that say how files are stored."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from common.formats import opt_ins_of


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The user's choices for an import.

    Attributes:
        renditions: The steps of each rendition, by name.
        link: The steps of the links in the report.
        verify: Fetch and compare the files that are there already, and restore lost originals.
        replace: Fetch and compare the files that are there already, and replace the images whose file differs.
        uncover: A replacement may hide less than the old image.
        include_closed: Also upload the files that were trashed or otherwise closed to strangers.
        trust_hiding: The pictures of exported images without their originals hide what their steps say.
        opt_ins: The options that are on, for formats that need one, such as PDF.
    """

    renditions: Mapping[str, str]
    link: str
    tags: Sequence[str]
    key_prefix: str
    verify: bool
    replace: bool = False
    uncover: bool = False
    include_closed: bool = False
    trust_hiding: bool = False
    opt_ins: frozenset[str] = field(default_factory=opt_ins_of)
