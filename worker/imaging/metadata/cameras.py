"""Names a camera, and recognizes the texts that cameras write where a caption belongs."""

import re

_WORD = re.compile(r"[^\W_]+")
_LONGEST_OWN_TEXT = 200
# What cameras put around their maker or model.
_FILLERS = frozenset({"digital", "still", "camera", "dsc", "csc", "exif", "jpeg", "picture", "pictures", "image"})
# Makers that never write their name there, while people do.
_FRUITS = frozenset({"apple", "blackberry"})
# These need no maker to compare with, because editors copy them and may then drop the EXIF.
_OWN_TEXT = re.compile(
    r"""
    ([A-Z]+\ ){0,2}DIGITAL\ (STILL\ )?CAMERA | SONY\ DSC | SAMSUNG\ (CSC|CAMERA\ PICTURES)
    | (?i: digital\ (still\ ?)?camera | digital\ image | (\w+\ )?exif[\ _]jpeg(\w*) | default )
    | KODAK\ Digital\ Still\ Camera | My\ beautiful\ picture
    | <?(?i:digimax|kenox|vluu|samsung)\ [^<>/]+/\ ?(?i:digimax|kenox|vluu|samsung)\ [^<>]+>?
    | <(?i:digimax|kenox|vluu|samsung)\ [^<>]+>
    | \S*DCIM[\\/]\S*                                                  # a path on the card
    | (oz|r|q)?(cof|dav|sdr|mde|nor|edf|ptr|fbt|btr|bsh|hdr|hdrpl)     # the modes of Huawei's phones
    """,
    re.VERBOSE,
)


def camera_of(maker: str, model: str) -> str:
    """Many models begin with their maker, as `NIKON D70` of `NIKON CORPORATION` does."""
    first_word = _WORD.match(model.casefold())
    names_maker = first_word and first_word[0] in _words(maker)
    return " ".join((model if names_maker else f"{maker} {model}").split())


def is_cameras_own(text: str, camera: str) -> bool:
    """Whether the text is a known slogan, or says nothing but the name of the file's own camera."""
    if len(text) > _LONGEST_OWN_TEXT:
        return False
    if _OWN_TEXT.fullmatch(text):
        return True
    words = set(_words(text)) - _FILLERS
    # A number alone may be part of the model by chance.
    return not all(map(str.isdigit, words)) and words <= set(_words(camera)) - _FRUITS


def _words(text: str) -> list[str]:
    return _WORD.findall(text[:_LONGEST_OWN_TEXT].casefold())
