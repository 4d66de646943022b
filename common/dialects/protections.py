"""A source's protections: the watermarks, hidden faces and hidden areas in its `defaults`.

They apply after any dialect.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache

from common.dialects import Original, imgix
from common.dialects.canonical import canonical
from common.dialects.imgix.processings import parse_steps
from common.dialects.imgix.query import Query
from common.dialects.imgix.redaction import read_redaction
from common.dialects.unsigned_sizes import within_sizes
from common.dialects.watermarks import Mark
from common.domain.processings.hidden_areas import hidden_areas, hide_the_same
from common.domain.processings.processing import Processing
from common.domain.processings.visible_watermark import with_visible_mark
from common.domain.sources.source import Source
from common.domain.steps import Redact, Step, Watermark
from common.domain.steps.redact import hides_faces, is_area
from common.errors import InvalidProcessing, SignatureNeeded
from common.formats import Size

_OTHER_FRAMING = "another crop or size than that of the source's `defaults`"
_UNTRACEABLE = (
    f"The hidden area can't be found with {_OTHER_FRAMING}, because it follows a trim, "
    "an automatic crop or a plugin's step. "
    "In `defaults`, move that step into `steps` behind the `redact`, and measure the area anew in the original. "
    "Or sign a URL below /s/ with a `redact` of its own. An empty steps= shows the area."
)


@dataclass(frozen=True, slots=True)
class Protections:
    faces: Redact | None  # of `face-blur` or `face-pixel`
    marks: tuple[Mark, ...]
    steps: tuple[Step, ...]  # each `redact` and `watermark` in `steps`
    plain: Callable[[Original], Processing]  # what the URL without parameters asks for

    def __bool__(self) -> bool:
        return bool(self.faces or self.marks or self.steps)

    @property
    def hides_by_steps(self) -> bool:
        return any(isinstance(step, Redact) for step in self.steps)

    def hide(
        self, asked: Processing, original: Original, source: Source, *, has_them: bool, is_signed: bool
    ) -> list[Step]:
        """Returns the steps, hiding what `steps` hides in the URL without parameters.

        `has_them`: they end with the default `steps`, whose areas the URL may have moved.
        Raises SignatureNeeded, or InvalidProcessing for a signed URL.
        """
        steps = [*asked.steps]
        if count := sum(map(is_area, self.steps)):
            unbounded = self.plain(original).applied_to(original.kind)
            plain = canonical(
                within_sizes(unbounded, original, source.widths) if source.public else unbounded, original
            )
            if (areas := hidden_areas(plain, original.size)) is None and is_signed:
                plain = canonical(unbounded, original)  # so that at least the signed URL without parameters works
            if not hide_the_same(plain, canonical(asked, original), original.size):
                if areas is None:
                    raise InvalidProcessing(_UNTRACEABLE) if is_signed else SignatureNeeded([_OTHER_FRAMING])
                moved = [at for at, step in enumerate(steps) if has_them and is_area(step)][-count:]
                steps = [*areas, *(step for at, step in enumerate(steps) if at not in moved)]
        return [*filter(hides_faces, self.steps), *steps]

    def mark(self, steps: Sequence[Step], size: Size) -> list[Step]:
        """Returns the steps with each watermark of `steps` on the visible picture.

        Raises SignatureNeeded.
        """
        for mark in (step for step in self.steps if isinstance(step, Watermark)):
            at = max((at for at, step in enumerate(steps) if step == mark), default=None)
            steps = with_visible_mark([step for index, step in enumerate(steps) if index != at], mark, None, size, at)
        return [*steps]


@cache
def protections_of(defaults: str) -> Protections:
    """Reads a source's `defaults`, once.

    Raises InvalidParameter.
    """
    plain = imgix.parse(defaults, {})
    given = Query(defaults)
    steps = tuple(
        step for step in parse_steps(given.text("steps")).processing.steps if isinstance(step, Redact | Watermark)
    )
    return Protections(read_redaction(given), plain.marks, steps, plain.processing)


def replaces_hiding(query: str, *, is_description: bool) -> bool:
    """Whether a signed query's `steps` take the place of the default `redact` steps: they are empty, or have their own.

    A description doesn't run the URL's steps, so their `redact` doesn't count there.
    """
    if (text := Query(query).rest.get("steps")) is None:
        return False
    return not text or (
        not is_description and any(isinstance(step, Redact) for step in parse_steps(text).processing.steps)
    )
