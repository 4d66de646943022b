"""A *processing* says what is made of a picture, as in `resize:400x300:fill|grayscale|format:webp`.

Its text is a list of steps with `|` between them, and a step is `name[:argument…]`. Most steps change pixels, in their
order. *Output steps*, such as `format`, describe the file, and may stand anywhere. steps/ declares both kinds.

Each processing has one *canonical* text, by which its rendition is found: `parse(p.canonical) == p`.

The *original* is the file that a processing is applied to. A *mark* is the image that a `watermark` step draws.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property, lru_cache
from uuid import UUID

from common.domain.jobs import abilities
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.step_sizes import check_dpi_order, sizes_after_steps
from common.domain.steps import STEPS, Dpi, Grayscale, Hidden, Resize, Step, Trim, Watermark
from common.domain.steps.arguments import decode_quoted_texts, encode_quoted_texts, printable, words_of
from common.domain.steps.output import ALL_PAGES, LOSSLESS, OUTPUT, read_frame_stride
from common.domain.steps.plugin import AbsentStep, PluginStep
from common.domain.steps.redact import redacts_faces
from common.errors import InvalidProcessing
from common.formats import Format, Size

DEFAULT = "resize:800|grayscale"
# The most characters that a processing may have.
MAX_TEXT = 1_000
# The longer limit, for a processing that draws a text. An entry of PostgreSQL's index of renditions holds about 2,670
# bytes, so no processing can be longer.
MAX_WITH_TEXTS = 2_600
_LENGTH_RULE = f"The processing may have {MAX_TEXT} characters, or {MAX_WITH_TEXTS} if it draws a text."
# The longest that the steps `background`, `format`, `quality` and `effort` can be together, in characters.
_OUTPUT_STEPS_LENGTH = 60
MAX_STEPS = 20
# Marks are limited because a worker holds them all at once, in memory or in a temporary folder that may be small.
MAX_MARKS = 5
# Finds a word that follows a separator other than `|`, such as `format` in `resize:400,format:webp`.
_WORD_AFTER_SEPARATOR = re.compile(r"[,;&/] *(\w+)")
# The characters that a step's canonical text can have, as in `text:~SGk:size=6p`.
_CANONICAL_STEP = re.compile(r"[\w:.+=~-]+", re.ASCII)


@dataclass(frozen=True, kw_only=True)
class Processing:
    """The steps that change a picture's pixels, and what the output steps say about its file.

    Attributes:
        page: The page of a PDF or a TIFF, counted from 1.
        original_size: A render process notes `RenderOptions.original_size` here for its decoder. No text has it.
        all_pages: Whether `page:all` asks for a rendition of each page. No row or worker gets it: see page_names.py.
        second: The time of a video's frame. Other files ignore it.
        background: The colour under transparent parts, as RRGGBB. Without it, they stay transparent, or become white
            in a format that can't keep them.
        format: The result's format. With None, `output_format` picks it from the original's.
        quality: None means the format's default. It is also None if `lossless` is set.
        first_frame: Whether an animation becomes a still picture.
        frame_stride: An animation keeps one of every so many frames, which is shown for as long as all of them were.
        max_bytes: A lossy format's quality is lowered until the file is no larger, as far as that is possible.
        keeps_gamut: Whether colours beyond sRGB stay, in Display P3.
    """

    steps: tuple[Step, ...] = ()
    page: int | None = None
    original_size: Size | None = None
    all_pages: bool = False
    second: Decimal | None = None
    background: str | None = None
    format: Format | None = None
    quality: int | None = None
    effort: Effort = Effort.NORMAL
    first_frame: bool = False
    frame_stride: int = 1
    max_bytes: int | None = None
    lossless: bool = False
    keeps_gamut: bool = False

    @cached_property
    def without_words(self) -> str:
        """The canonical text for a log. A step that takes a text has only its name, because texts may be private."""
        names = {step.canonical: step.name for step in self.steps if step.takes_text}
        return "|".join(names.get(part, part) for part in self.canonical.split("|"))

    @cached_property
    def canonical(self) -> str:
        """The canonical text, in a fixed order: the page or second, then the steps, then the other output steps."""
        parts = []
        if self.all_pages:
            parts.append(f"page:{ALL_PAGES}")
        elif self.page:
            parts.append(f"page:{self.page}")
        if self.second is not None:
            parts.append(f"second:{self.second.normalize():f}")
        parts += [step.canonical for step in self.steps]
        parts += self._file_steps()
        # The default effort is left out, so that `flip` and `flip|effort:normal` share a rendition. It is written only
        # if nothing else is, because an empty text couldn't be parsed.
        if self.effort is not Effort.NORMAL or not parts:
            parts.append(f"effort:{self.effort}")
        return "|".join(parts)

    def _file_steps(self) -> Iterator[str]:
        if self.first_frame:
            yield "frame:1"
        elif self.frame_stride > 1:
            yield f"frame:every:{self.frame_stride}"
        if self.background:
            yield f"background:{self.background}"
        if self.keeps_gamut:
            yield "gamut:p3"
        if self.format:
            yield f"format:{self.format.label}"
        if self.lossless:
            yield f"quality:{LOSSLESS}"
        elif self.quality:
            yield f"quality:{self.quality}"
        if self.max_bytes:
            yield f"max-bytes:{self.max_bytes}"

    @property
    def max_text(self) -> int:
        """How long the canonical text may be."""
        return MAX_WITH_TEXTS if any(step.takes_text for step in self.steps) else MAX_TEXT

    @cached_property
    def follows_focus(self) -> bool:
        """Whether a step is `fill:focus`. No worker gets such a processing: see focus.py."""
        return any(map(follows_focus, self.steps))

    @cached_property
    def dpi_index(self) -> int | None:
        """The index of the step `dpi`, if there is one."""
        return next((index for index, step in enumerate(self.steps) if isinstance(step, Dpi)), None)

    @property
    def makes_gray(self) -> bool:
        return any(isinstance(step, Grayscale) for step in self.steps)

    @property
    def needs_colours(self) -> bool:
        """Whether the original must be decoded in colour.

        It needn't be if a `grayscale` step comes, and every step before that one gives the same result on gray pixels.
        """
        for step in self.steps:
            if isinstance(step, Grayscale):
                return False
            if not step.works_on_gray or _crops_by_content(step):
                return True
        return True

    @property
    def needs_exact_pixels(self) -> bool:
        """Whether the decoder must avoid shortcuts that change pixels slightly.

        `effort:high` rules them out. So does a step that searches for a border, a subject or faces, because slightly
        different pixels could lead the search to another place.
        """
        searches = any(isinstance(step, Trim) or _crops_by_content(step) for step in self.steps)
        return self.effort is Effort.HIGH or searches or self.needs_faces

    @property
    def leading_step(self) -> Step | None:
        """The first step other than `grayscale`, if there is one."""
        return next((step for step in self.steps if not isinstance(step, Grayscale)), None)

    @property
    def leading_resize(self) -> Resize | None:
        first = self.leading_step
        return first if isinstance(first, Resize) else None

    @property
    def marks(self) -> list[UUID]:
        """The ids of the watermarks' images, each once."""
        return list(dict.fromkeys(step.image_id for step in self.steps if isinstance(step, Watermark)))

    @property
    def needs_faces(self) -> bool:
        """Whether a step needs the face detector, either to hide faces or to crop to them."""
        return self.hides_faces or any(isinstance(step, Resize) and step.needs_faces for step in self.steps)

    @property
    def hides_faces(self) -> bool:
        """Whether a step hides the faces of the picture or of a mark.

        Without a face detector, a crop can fall back to `fill:auto`, but hiding faces has to fail.
        """
        return any(step.hides is Hidden.FACES for step in self.steps)

    @property
    def redacts_faces(self) -> bool:
        """Whether a step hides the faces of the picture itself."""
        return any(map(redacts_faces, self.steps))

    def with_faces_first(self) -> Processing:
        """Returns the processing with its first `redact:faces` at the start, and without further ones.

        Faces must be searched for in the untouched original. After a crop, a rotation or a reduction, the detector
        could miss a face that a person still recognises.
        """
        face_steps = [step for step in self.steps if redacts_faces(step)]
        if not face_steps:
            return self
        others = [step for step in self.steps if not redacts_faces(step)]
        return replace(self, steps=(face_steps[0], *others))

    def without_faces(self) -> Processing:
        """Returns the processing with `fill:auto` in place of each `fill:face` and `fill:faces`."""
        steps = [step.without_faces() if isinstance(step, Resize) else step for step in self.steps]
        return replace(self, steps=tuple(steps))

    def without_dpi(self) -> Processing:
        return replace(self, steps=tuple(step for step in self.steps if not isinstance(step, Dpi)))

    def applied_to(self, input_format: Format) -> Processing:
        """Returns the processing as it applies to an original of that format.

        For a vector, `:down` is removed from each resize: it prevents blurry enlargements, and a vector has none.
        """
        if not input_format.is_drawn:
            return self
        steps = [replace(step, down=False) if isinstance(step, Resize) else step for step in self.steps]
        return replace(self, steps=tuple(steps))

    def sizes(self, size: Size) -> Iterator[tuple[Step, Size]]:
        """Yields each step with the size after it, for an original of that size. See `sizes_after_steps`."""
        return sizes_after_steps(self.steps, size)

    def size_after(self, size: Size) -> Size:
        """Returns the result's size, for a picture of that size."""
        sizes = [after for _, after in self.sizes(size)]
        return sizes[-1] if sizes else size

    def output_format(self, input_format: Format) -> Format:
        return self.format or input_format.traits.default_output or input_format

    def output_quality(self, output: Format) -> int:
        return self.quality or output.traits.default_quality

    def is_lossy_in(self, output: Format) -> bool:
        """Returns whether `quality` and `max-bytes` count in that format."""
        return output.traits.is_lossy and not self.lossless

    def output_frames(self, input_format: Format, frames: int) -> int:
        """Returns how many frames are rendered, for an original of that format and number of frames."""
        if self.first_frame or not self.output_format(input_format).keeps_frames_of(input_format):
            return 1
        return -(-frames // self.frame_stride)

    def check_page(self, input_format: Format, pages: int | None) -> None:
        """Raises InvalidProcessing if the original lacks the page. `pages` is the number that its image has."""
        self.check_format_has_page(input_format)
        page = self.page or 1
        if page > 1 and pages is None and not input_format.traits.is_measured:
            raise InvalidProcessing(
                f"the pages of this {input_format.name} haven't been counted yet. Ask the operator to run "
                "`image-processor read-embedded`.",
                step=f"page:{page}",
            )
        if pages and page > pages:
            raise InvalidProcessing(f"the {input_format.name}'s last page is {pages}.", step=f"page:{page}")

    def check_format_has_page(self, input_format: Format) -> None:
        """Raises InvalidProcessing if no file of that format has the page."""
        if (self.page or 1) > 1 and not input_format.has_pages:
            raise InvalidProcessing(
                f"only a PDF or a TIFF has pages, and this picture is {input_format.name}. Leave the step out.",
                step=f"page:{self.page}",
            )


def _crops_by_content(step: Step) -> bool:
    return isinstance(step, Resize) and step.crops_by_content


def follows_focus(step: Step) -> bool:
    return isinstance(step, Resize) and step.follows_focus


def check_focus_may_move(processing: Processing) -> None:
    """Refuses a `fill:focus` that can't know where the focus is, or could uncover an area by moving."""
    for index, step in enumerate(processing.steps):
        if not follows_focus(step):
            continue
        if any(later.hides is Hidden.AREA for later in processing.steps[index + 1 :]):
            raise InvalidProcessing(
                "can't come before a hidden area, because a new focus would uncover that. "
                "Put redact first, or write the point, as in fill:0.3x0.7.",
                step=step.canonical,
            )
        if any(isinstance(earlier, Trim) or _crops_by_content(earlier) for earlier in processing.steps[:index]):
            raise InvalidProcessing(
                "can't follow a trim or an automatic crop, after which the focus could be anywhere. "
                "Use fill:auto, or write a point, as in fill:0.3x0.7.",
                step=step.canonical,
            )


def check_one_picture(processing: Processing) -> None:
    """Refuses `page:all` where a processing stands for one picture, as in a link, a preview or a URL by path."""
    if processing.all_pages:
        raise InvalidProcessing(
            "makes several pictures, so it works only for a named rendition, in an upload or a PUT. "
            "Here, choose one page, as in page:2.",
            step=f"page:{ALL_PAGES}",
        )


def split(text: str) -> list[str]:
    """Splits a processing's text into its steps. Quoted texts are encoded first, because they may contain `|`.

    For example, `flip|text:"a|b"` gives `flip` and `text:~YXxi`. Raises InvalidProcessing if the text is too long.
    """
    if len(text) > MAX_WITH_TEXTS:
        raise InvalidProcessing(_LENGTH_RULE)
    parts = encode_quoted_texts(text).split("|")
    if len(text) > MAX_TEXT and not any(_takes_text(words_of(part)[0]) for part in parts):
        raise InvalidProcessing(_LENGTH_RULE)
    return parts


def _takes_text(name: str) -> bool:
    return name in STEPS and STEPS[name].takes_text


# Most pictures have one of a few processings.
@lru_cache(maxsize=256)
def parse(text: str, *, keeps_unknown: bool = False, takes_all_pages: bool = False) -> Processing:
    """Parses the text of a processing.

    With `keeps_unknown`, an unknown step becomes an AbsentStep. Such a processing can find a stored rendition, but
    can't be drawn. `page:all` is refused without `takes_all_pages`, because the caller has to expand it.

    Raises InvalidProcessing, which names the wrong step.
    """
    text = text.strip()
    if not text:
        raise InvalidProcessing("The processing needs at least one step, such as resize:800.")
    parts = split(text)
    if len(parts) > MAX_STEPS:
        raise InvalidProcessing(f"The processing may have {MAX_STEPS} steps.")

    processing = Processing()
    for index, part in enumerate(parts):
        try:
            processing = _with_step(processing, part, parts[:index], keeps_unknown=keeps_unknown)
        except InvalidProcessing as error:
            raise _error_naming_step(error, part, index + 1) from None

    if not takes_all_pages:
        check_one_picture(processing)
    _check_svg_stands_alone(processing)
    if len(processing.marks) > MAX_MARKS:
        raise InvalidProcessing(f"a processing may have {MAX_MARKS} different marks.", step="watermark")
    _check_canonical_length(processing)
    check_focus_may_move(processing)
    check_dpi_order(processing.steps)
    return processing.with_faces_first()


def _with_step(processing: Processing, text: str, previous_texts: list[str], *, keeps_unknown: bool) -> Processing:
    """Returns the processing with one more step. `text` is that step, as `split` has returned it."""
    name, *arguments = words_of(text)
    if _takes_text(name):  # `words_of` would put a text in lower case
        arguments = [word.strip() for word in text.split(":")[1:]]
    if name in ("blur", "pixelate") and arguments[:1] in (["face"], ["faces"]):
        raise InvalidProcessing(f"changes the whole picture. To hide only faces, use redact:faces:{name}.")

    if name in STEPS:
        return replace(processing, steps=(*processing.steps, STEPS[name].parse(arguments)))
    if name in OUTPUT:
        if any(words_of(part)[0] == name for part in previous_texts):
            raise InvalidProcessing(f"the {name} may be given once.")
        return _with_output_step(processing, name, arguments)
    # Only a canonical text can belong to a stored rendition. `fill` is never a step, so it gets its own error below.
    if keeps_unknown and name not in ("", "fill") and _CANONICAL_STEP.fullmatch(text):
        return replace(processing, steps=(*processing.steps, AbsentStep(text=text)))
    raise _unknown_step_error(name)


def _unknown_step_error(name: str) -> InvalidProcessing:
    """Returns the error for a name that is no step, with advice for the usual mistakes."""
    if not name:
        return InvalidProcessing("is empty; steps are parted by one | each.")
    if name == "fill":
        return InvalidProcessing("is an argument of resize, as in resize:400x300:fill:auto.")
    if name == "gradient":
        return InvalidProcessing("unknown step; overlay draws a gradient, as in overlay:000000cc:down.")
    return InvalidProcessing(f"unknown step; the steps are {', '.join((*STEPS, *OUTPUT))}.")


def _with_output_step(processing: Processing, name: str, arguments: list[str]) -> Processing:
    if name == "quality" and arguments == [LOSSLESS]:
        return replace(processing, lossless=True)
    if name == "page" and arguments == [ALL_PAGES]:
        return replace(processing, all_pages=True)
    if name == "frame" and arguments[:1] == ["every"]:
        return replace(processing, frame_stride=read_frame_stride(arguments[1:]))
    field, read = OUTPUT[name]
    return replace(processing, **{field: read(arguments)})


def _error_naming_step(error: InvalidProcessing, text: str, number: int) -> InvalidProcessing:
    """Returns a step's error, completed with the step's text and with the plugin that the step would need.

    Only workers use the plugin. They parse texts that a gateway has accepted, so an error there means that the worker
    lacks the step's plugin, and should pass the job on.
    """
    detail = error.detail
    has_wrong_separator = any(word in STEPS or word in OUTPUT for word in _WORD_AFTER_SEPARATOR.findall(text.lower()))
    if has_wrong_separator:
        detail += " Put | between steps, as in resize:400|format:webp."
    step_text = printable(decode_quoted_texts(text).strip(), 100) or f"step {number}"
    plugin = abilities.of_plugin(step_text.partition(":")[0])
    return InvalidProcessing(detail, step=step_text, lacking=plugin)


def _check_svg_stands_alone(processing: Processing) -> None:
    if processing.format is Format.SVG and processing != Processing(format=Format.SVG):
        raise InvalidProcessing(
            "gives the cleaned file, and takes no other step. Leave them out, or use format:png.", step="format:svg"
        )


def _check_canonical_length(processing: Processing) -> None:
    """Checks that the canonical text is within the length limit too, because that is the text that workers parse.

    Some steps grow when they become canonical: texts are encoded, a mark's id gets hyphens, and a plugin's step gets
    its defaults. Room is also kept for output steps, which `format:auto` may add later.
    """
    has_texts = processing.max_text > MAX_TEXT
    has_marks = any(isinstance(step, Watermark) for step in processing.steps)
    has_plugins = any(isinstance(step, PluginStep) for step in processing.steps)
    if not (has_texts or has_marks or has_plugins):
        return
    without_output = replace(
        processing, background=None, format=None, quality=None, lossless=False, effort=Effort.NORMAL
    )
    if len(without_output.canonical) <= processing.max_text - _OUTPUT_STEPS_LENGTH:
        return

    if has_texts:
        raise InvalidProcessing("the texts are too long together. Shorten them, or leave one out.", step="text")
    if has_marks:
        raise InvalidProcessing("the processing is too long. Leave some steps out.", step="watermark")
    raise InvalidProcessing("With the defaults of its steps, the processing is too long. Leave some steps out.")
