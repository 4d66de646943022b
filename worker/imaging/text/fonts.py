"""Finds fonts: the bundled one, those of FONTS_DIR, and the system's.

The sandbox allows no file to be opened, so a fork server maps all font files into memory at its start. That reads
nothing and keeps no file open. A render process reads a font only when a text needs it, and the files' names say which
to try first.
"""

import os
import unicodedata
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache
from importlib.resources import files
from itertools import chain, islice
from pathlib import Path
from typing import Any

import uharfbuzz as hb

from worker.pool.installed import SYSTEM_FOLDERS, font_paths

FAMILY = "Source Sans Pro"
# All fonts are scaled to this many units an em.
EM = 1000

_STYLES = ("Regular", "Bold", "It", "BoldIt")
# Linux allows a process 65,530 mappings.
_MAX_FILES = 20_000
_MAX_FACES_A_FILE = 64
# Words in the names of files that make a poor substitute for another font.
_UNUSUAL = (
    "italic",
    "oblique",
    "mono",
    "condensed",
    "light",
    "thin",
    "black",
    "medium",
    "semi",
    "extra",
    "display",
    "math",
)
_EAST_ASIAN = ("cjk", "wqy", "sourcehan", "pingfang", "hiragino")
_EMOJI = ("emoji",)
# The names that resvg uses for the generic families.
_GENERIC = {
    "serif": "times new roman",
    "sans-serif": "arial",
    "monospace": "courier new",
    "cursive": "comic sans ms",
    "fantasy": "impact",
}
# An SVG gets at most this many fonts for characters that its own lack. The search ends after as many characters that no
# font has.
_MAX_FALLBACK_FONTS = 16

# A font of HarfBuzz.
Font = Any


@dataclass(frozen=True, eq=False)
class FontFile:
    """A font file that is mapped into memory.

    `name` is in lower case.
    """

    name: str
    blob: Any
    is_systems: bool = False

    @cached_property
    def fonts(self) -> list[Font]:
        """The fonts in the file.

        There are none if it isn't a font file.
        """
        return [_font(hb.Face(self.blob, index)) for index in range(min(hb.Face(self.blob).count, _MAX_FACES_A_FILE))]

    @cached_property
    def families(self) -> list[set[str]]:
        """The family names of each font, in lower case."""
        ids = hb.OTNameIdPredefined.FONT_FAMILY, hb.OTNameIdPredefined.TYPOGRAPHIC_FAMILY
        return [{name.casefold() for each in ids if (name := font.face.get_name(each))} for font in self.fonts]


_found: list[FontFile] = []


def load(folder: str | None, system_folders: Iterable[str] = SYSTEM_FOLDERS) -> None:
    """Maps the font files in the folders and below them.

    It skips files that can't be read.
    """
    own = font_paths([folder] if folder else [])
    systems = font_paths(system_folders)
    _found[:] = _bundled()
    for path, is_systems in islice(
        chain(((path, False) for path in own), ((path, True) for path in systems)), _MAX_FILES
    ):
        with suppress(hb.HarfBuzzError, UnicodeError):
            # faster
            _found.append(FontFile(os.path.basename(path).lower(), hb.Blob.from_file_path(path), is_systems))  # noqa: PTH119
    _in_order.cache_clear()


def of_family(family: str | None, *, bold: bool) -> list[Font]:
    """Returns the family's upright font that is nearest to the weight, if there is one, and then the bundled font."""
    bundled = _bundled()[bold].fonts
    if family is None:
        return bundled
    named = [
        font
        for file in _files()
        for font, names in zip(file.fonts, file.families, strict=True)
        if family.casefold() in names
    ]

    def distance(font: Font) -> tuple[bool, float, float]:
        tags = hb.StyleTag
        value = font.get_style_value
        is_slanted = bool(value(tags.ITALIC) or value(tags.SLANT_ANGLE))
        return is_slanted, abs(value(tags.WIDTH) - 100), abs(value(tags.WEIGHT) - (700 if bold else 400))

    return [_weighted(min(named, key=distance), bold), *bundled] if named else bundled


def font_for(letter: str, preferred: list[Font], *, bold: bool) -> Font | None:
    """Returns a font that has all characters of a letter (a grapheme cluster).

    Emoji are in colour if a font has them so.
    """
    if _is_emoji(letter):
        for file in _in_order(_EMOJI, False):
            if "emoji" in file.name and (font := _having(letter, file.fonts)):
                return font
    if font := _having(letter, preferred):
        return font
    return next((_weighted(font, bold) for _, font in _fallback_fonts(letter, bold)), None)


def files_for_svg(family_lists: Iterable[str], characters: Iterable[str]) -> Iterator[bytes]:
    """Yields the fonts to choose from.

    These are the bundled fonts, the families of FONTS_DIR that the lists name, and fonts for the characters that those
    lack.
    """
    given = {name.strip(" '\"").casefold() for names in family_lists for name in names.split(",")}
    named = {FAMILY.casefold(), *(_GENERIC.get(name, name) for name in given)}
    chosen = [file for file in _files() if not file.is_systems and any(names & named for names in file.families)]
    fonts = list(_bundled()[0].fonts)
    searches = 0
    for character in sorted(set(characters)):
        if character.isprintable() and not _having(character, fonts):
            for file, font in islice(_fallback_fonts(character, False), 1):
                chosen.append(file)
                fonts.append(font)
            if (searches := searches + 1) == _MAX_FALLBACK_FONTS:
                break
    return (file.blob.data for file in dict.fromkeys(chosen))


def file_with(letter: str) -> FontFile | None:
    """Returns the best file whose first font has the letter."""
    return next((file for file, font in _fallback_fonts(letter, False) if font is file.fonts[0]), None)


def file_named(postscript_name: str) -> FontFile | None:
    """Returns the file that is named after the font, as in `NotoSans-Bold.ttf`.

    Opens no font.
    """
    name = postscript_name.lower().replace(" ", "").replace(",", "-")
    return next((file for file in _files() if file.name.rpartition(".")[0] in (name, f"{name}-regular")), None)


def script_of(character: str) -> str:
    """Returns the first word of the character's name in lower case.

    For a letter that is its script, such as `arabic`.
    """
    return unicodedata.name(character, "unknown").partition(" ")[0].lower()


@cache
def _bundled() -> list[FontFile]:
    paths = (Path(str(files("font_source_sans_pro"))) / "files" / f"SourceSansPro-{style}.ttf" for style in _STYLES)
    return [FontFile(path.name.lower(), hb.Blob.from_file_path(str(path))) for path in paths]


def _files() -> list[FontFile]:
    if not _found:  # outside a fork server
        load(None)
    return _found


def _font(face: Any) -> Font:
    font = hb.Font(face)
    font.scale = EM, EM
    return font


@lru_cache(maxsize=256)
def _weighted(font: Font, bold: bool) -> Font:
    """Returns the font in that weight.

    One that has no bold gets thicker outlines.
    """
    result = _font(font.face)
    if any(axis.tag == "wght" for axis in font.face.axis_infos):
        result.set_variations({"wght": 700 if bold else 400})
    elif bold and font.get_style_value(hb.StyleTag.WEIGHT) < 600:
        result.synthetic_bold = 0.025
    return result


def _is_emoji(letter: str) -> bool:
    """Whether it is usually shown in colour.

    U+FE0F asks for that, and U+FE0E for the opposite.
    """
    first = letter[0]
    is_wide_symbol = (
        first < "\u2c00" and unicodedata.east_asian_width(first) == "W" and unicodedata.category(first) == "So"
    )
    return "\ufe0e" not in letter and (
        "\ufe0f" in letter or is_wide_symbol or any("\U0001f000" <= c < "\U0001fb00" for c in letter)
    )


def _having(letter: str, fonts: Iterable[Font]) -> Font | None:
    """Returns the first font that has the letter, if any.

    It shapes the letter, because a font may compose it from parts, and needs no glyph for an invisible character.
    """
    for font in fonts:
        buffer = hb.Buffer()
        buffer.add_codepoints([ord(character) for character in letter])
        buffer.guess_segment_properties()
        hb.shape(font, buffer)
        if all(info.codepoint for info in buffer.glyph_infos):
            return font
    return None


def _fallback_fonts(letter: str, bold: bool) -> Iterator[tuple[FontFile, Font]]:
    """Yields the fallback fonts that have the letter, the best first."""
    first = letter[0]
    words = (
        _EMOJI
        if _is_emoji(letter)
        else _EAST_ASIAN
        if unicodedata.east_asian_width(first) in "WFH"
        else (script_of(first),)
    )
    for file in _in_order(words, bold):
        for font in file.fonts:
            if font.get_nominal_glyph(ord(first)) and _having(letter, [font]):
                yield file, font


@lru_cache(maxsize=16)
def _in_order(words: tuple[str, ...], bold: bool) -> list[FontFile]:
    """Returns the files of FONTS_DIR and then the system's.

    In each group, those come first whose name has one of the words.
    """

    def rank(file: FontFile) -> tuple[bool, ...]:
        has = file.name.__contains__
        return file.is_systems, not any(map(has, words)), any(map(has, _UNUSUAL)), not has("sans"), has("bold") != bold

    # macOS has a font that draws a box for every character.
    return sorted((file for file in _files()[len(_STYLES) :] if "lastresort" not in file.name), key=rank)
