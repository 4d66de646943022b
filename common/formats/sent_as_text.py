"""Says why a file that is refused anyway has arrived as text.

Looks only at its first bytes, and never repeats them.
"""

import codecs
import re

from common.errors import UnsupportedMedia

_DATA_URL = re.compile(rb"data(?::|%3A)[\w.+/%;=-]*(?:,|%2C)", re.IGNORECASE)
# Both alphabets, also in lines or escaped for a URL or JSON. The shortest pictures take about 44 characters.
_BASE64 = re.compile(rb"(?=.*[A-Z]{2})(?=.*[a-z])(?:base64,)?[\w+/%\\-]{44}[\w+/%\\\r\n=-]*", re.DOTALL)
_ADDRESS = re.compile(rb"(?:blob:|file:/|[a-z][a-z0-9+.-]*://)\S[^\0\r\n]*", re.IGNORECASE)
# What JavaScript, PHP, Python, Ruby, Java, .NET and Dart print for an object or a missing value, and JSON.
_OBJECT = re.compile(
    rb"\[object \w+\]|(?:undefined|null|NaN|None|nil|Array|Resource id #\d+)\Z"
    rb"|<_io\.|<[\w.]+ object at |b['\"].*\\x|#<[A-Z]"
    rb"|(?:\[B|[\w.$]+)@[0-9a-f]{1,8}\Z|System\.[\w.\[\]]+\Z|Instance of '|\[?\{\s*[\"'}]"
)
# The signatures of JPEG and PNG, after bytes above 127 were dropped or became question marks, or line ends were
# changed.
_CHANGED_SIGNATURE = re.compile(rb"\?{3,4}[\0-\x08]|\?{0,4}.{0,2}(?:JFIF|Exif)\0|[?\x89]?PNG\r*\n\x1a", re.DOTALL)
_CONTROL_CHARACTER = re.compile(r"[\0-\x08]")
# A few bytes of a binary header may be a valid character by chance.
_MIN_CONVERTED_CHARACTERS = 4


def text_refusal(head: bytes) -> UnsupportedMedia | None:
    """Returns the error for text that was sent in place of a file of no known format.

    It returns None if it is something else.
    """
    text = head.removeprefix(codecs.BOM_UTF8).strip().strip(b"\"'")
    if _DATA_URL.match(text):
        return UnsupportedMedia(
            "This is a data URL. Decode its base64 or other text, and send the bytes, such as in a Blob."
        )
    if _BASE64.fullmatch(text):
        return UnsupportedMedia("This is text in base64. Decode it, and send the bytes.")
    if _ADDRESS.fullmatch(text):
        return UnsupportedMedia(
            "This is text in place of a file: an address. Send the bytes of the file that it points to."
        )
    if _OBJECT.match(text):
        return UnsupportedMedia(
            "This is text in place of a file: an object or a missing value. "
            "Send the file's bytes; in a browser, a File or Blob."
        )
    if _CHANGED_SIGNATURE.match(head) or is_converted(head):
        return conversion_refusal()
    return None


def conversion_refusal() -> UnsupportedMedia:
    return UnsupportedMedia(
        "The file was converted to text on its way, which damaged it. "
        "Read and send it as bytes, and have any proxy or API gateway treat it as binary."
    )


def is_converted(head: bytes) -> bool:
    """Whether these are the first bytes of a binary file that was read in some charset, and written as UTF-8 or UTF-16.

    Text has no control characters, and binary data with bytes above 127 is hardly ever valid UTF-8.
    """
    if head.startswith(b"ustar", 257):  # an archive may hold real text between its NULs
        return False
    encoding = "utf-16" if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"
    try:
        # The head may end within a character.
        text = codecs.getincrementaldecoder(encoding)().decode(head)
    except UnicodeDecodeError:
        return False
    if not _CONTROL_CHARACTER.search(text):
        return False
    return "\ufffd" in text or sum(not character.isascii() for character in text) >= _MIN_CONVERTED_CHARACTERS
