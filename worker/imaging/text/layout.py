"""Turns a text into lines of glyphs that fit into a box.

Lengths are in the fonts' units, unless they are said to be pixels.
"""

import unicodedata
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, groupby
from typing import NamedTuple

import uharfbuzz as hb
from icu4py.breakers import CharacterBreaker, LineBreaker

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.domain.steps.text import Text
from common.errors import PictureRefused
from worker.imaging.text.direction import from_the_left, levels_of
from worker.imaging.text.fonts import EM, Font, font_for, of_family, script_of

# A line's space above and below its baseline: the least, and the most that tall letters get.
_ASCENT = (950, 1300)
_DESCENT = (300, 600)
# Between the lines and the edge of their background: at the sides, and above and below.
_INSET = 350, 150
_SOFT_HYPHEN = "\xad"
_HYPHEN_WIDTH = 350
_ELLIPSIS = "…"
_HALVINGS = 16


class Glyph(NamedTuple):
    """A glyph and its position.

    `y` grows downwards.
    """

    font: Font
    id: int
    x: float
    y: float


@dataclass(frozen=True, slots=True)
class Block:
    """A text that is laid out.

    `scale` is how many pixels a unit has.
    """

    glyphs: list[Glyph]
    width: float
    height: float
    scale: float


@dataclass(slots=True)
class _Letter:
    """A grapheme cluster: one character to a reader.

    A line may end before one that `starts_word`.
    """

    text: str
    font: Font
    starts_word: bool
    script: str
    level: int
    width: float = 0


def laid_out(step: Text, size: float, box: tuple[float, float]) -> Block:
    """Lays out the text in a font of `size` pixels.

    Shrinks the font if the text wouldn't fit into `box` pixels.

    Raises PictureRefused if no font has one of its characters.
    """
    bold = step.weight == "bold"
    preferred = of_family(step.font, bold=bold)
    paragraphs = [_letters(text, preferred, bold) for text in step.text.splitlines()]
    ascent, descent = _ascent_and_descent([glyph for letters in paragraphs for glyph in _shaped(letters)[0]])
    across, down = _INSET if step.background else (0, 0)

    def lines_at(scale: float) -> list[Sequence[_Letter]]:
        room = box[0] / scale - 2 * across
        lines = [line for letters in paragraphs for line in _wrapped(letters, room)]
        if step.lines is None or not any(lines[step.lines :]):
            return lines[: step.lines]
        [ellipsis] = _letters(_ELLIPSIS, preferred, bold)
        return [*lines[: step.lines - 1], _ending_with(ellipsis, lines[step.lines - 1], room)]

    def size_of(widths: list[float]) -> tuple[float, float]:
        return max(1, *widths) + 2 * across, len(widths) * (ascent + descent) + 2 * down

    def fits(scale: float) -> bool:
        width, height = size_of([_width(line) for line in lines_at(scale)])
        return width * scale <= box[0] + 0.001 and height * scale <= box[1]

    scale = size / EM
    if not fits(scale):
        # Unwrapped, it fits at this scale.
        width, height = size_of([_width(letters) for letters in paragraphs])
        scale, too_large = min(scale, box[0] / width, box[1] / height), scale
        for _ in range(_HALVINGS):
            middle = (scale * too_large) ** 0.5
            scale, too_large = (middle, too_large) if fits(middle) else (scale, middle)
    lines = [_shaped(_with_hyphen(line, preferred[-1])) for line in lines_at(scale)]
    width, height = size_of([own for _, own in lines])
    share = {"left": 0, "center": 0.5, "right": 1}[step.alignment]
    glyphs = [
        glyph._replace(
            x=glyph.x + across + (width - 2 * across - own) * share,
            y=glyph.y + down + row * (ascent + descent) + ascent,
        )
        for row, (line, own) in enumerate(lines)
        for glyph in line
    ]
    # Letters at the end of a line may have taken a wider form.
    return Block(glyphs, width, height, min(scale, box[0] / width, box[1] / height))


def _letters(paragraph: str, preferred: list[Font], bold: bool) -> list[_Letter]:
    # ICU has dictionaries for the scripts without spaces. No language has a say, not even the machine's.
    word_starts = set(accumulate(map(len, LineBreaker(paragraph, "und"))))
    levels = levels_of(paragraph)
    letters: list[_Letter] = []
    offset = 0
    script = ""
    for cluster in CharacterBreaker(paragraph, "und"):
        script = script_of(cluster[0]) if cluster[0].isalpha() else script
        whole = font_for(cluster, preferred, bold=bold)
        # A letter and its marks may be in different fonts.
        for text in [cluster] if whole else cluster:
            if not (font := whole or font_for(text, preferred, bold=bold)):
                raise _missing(text)
            letters.append(_Letter(text, font, offset in word_starts, script, levels[offset]))
            offset += len(text)
    return letters


def _missing(character: str) -> PictureRefused:
    name = f"U+{ord(character):04X} {unicodedata.name(character, '')}".strip()
    shown = f"{character} ({name})" if character.isprintable() else name
    detail = (
        f"No font has the character {shown}. "
        "Leave it out, or ask the operator to put a font that has it into FONTS_DIR."
    )
    return PictureRefused(FailureCode.MISSING_FONT, detail, lacking=abilities.FONTS)


def _shaped(letters: Sequence[_Letter]) -> tuple[list[Glyph], float]:
    """Returns the glyphs of one line, and its width.

    Also sets the width of each letter.
    """
    runs = [
        (level, list(run))
        for (level, _, _), run in groupby(letters, lambda letter: (letter.level, letter.font, letter.script))
    ]
    glyphs = []
    x = 0
    for run in from_the_left(runs):
        owners = [letter for letter in run for _ in letter.text]
        for letter in run:
            letter.width = 0
        buffer = hb.Buffer()
        buffer.add_codepoints([ord(character) for letter in run for character in letter.text])
        buffer.direction = "rtl" if run[0].level % 2 else "ltr"
        buffer.language = "und"  # or the machine's locale would choose the letters' forms
        buffer.guess_segment_properties()
        hb.shape(run[0].font, buffer)
        for info, position in zip(buffer.glyph_infos, buffer.glyph_positions or (), strict=True):
            glyphs.append(Glyph(run[0].font, info.codepoint, x + position.x_offset, -position.y_offset))
            owners[info.cluster].width += position.x_advance
            x += position.x_advance
    return glyphs, x


def _ascent_and_descent(glyphs: list[Glyph]) -> tuple[float, float]:
    """Returns what the lines need above and below their baseline."""
    inks = [
        (ink.y_bearing - glyph.y, ink.height) for glyph in glyphs if (ink := glyph.font.get_glyph_extents(glyph.id))
    ]
    above = max([_ASCENT[0], *(top for top, _ in inks)])
    below = max([_DESCENT[0], *(-top - height for top, height in inks)])
    return min(above, _ASCENT[1]), min(below, _DESCENT[1])


def _wrapped(letters: Sequence[_Letter], width: float) -> Iterator[Sequence[_Letter]]:
    """Yields lines without the spaces at their ends.

    Each has at least one letter, unless the paragraph is blank.
    """
    start = 0
    word = 0
    used = 0.0
    for index, letter in enumerate(letters):
        if letter.starts_word and (letters[index - 1].text != _SOFT_HYPHEN or used + _HYPHEN_WIDTH <= width):
            word = index
        while index > start and letter.width and used + letter.width > width and not letter.text.isspace():
            end = word if word > start else index
            if line := _trimmed(letters[start:end]):
                yield line
            start = end
            used = sum(each.width for each in letters[end:index])
        used += letter.width
    yield _trimmed(letters[start:])


def _ending_with(ellipsis: _Letter, line: Sequence[_Letter], width: float) -> Sequence[_Letter]:
    """Drops as many words as the ellipsis needs room for, or letters if only one word is left."""
    # Like the end of a sentence, it follows the direction of the whole line.
    ellipsis.level = min((letter.level for letter in line), default=0)
    _, ellipsis_width = _shaped([ellipsis])
    while line and _width(line) + ellipsis_width > width:
        word_starts = [index for index, letter in enumerate(line) if letter.starts_word and index]
        line = _trimmed(line[: max(word_starts, default=len(line) - 1)])
    return [*line, ellipsis]


def _trimmed(line: Sequence[_Letter]) -> Sequence[_Letter]:
    while line and line[-1].text.isspace():
        line = line[:-1]
    return line


def _with_hyphen(line: Sequence[_Letter], font: Font) -> Sequence[_Letter]:
    return [*line[:-1], replace(line[-1], text="-", font=font)] if line and line[-1].text == _SOFT_HYPHEN else line


def _width(line: Sequence[_Letter]) -> float:
    return sum(letter.width for letter in line)
