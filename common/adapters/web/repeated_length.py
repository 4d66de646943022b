"""Removes repetitions of an equal Content-Length from a response, which RFC 9110, 8.6 allows.

llhttp refuses every repetition.
"""

import re

# A longer line is passed on as it is, so that the parser's own limits apply to it.
MAX_LINE_BYTES = 256
_LENGTHS = re.compile(rb"content-length:[ \t]*([0-9]+)(?:[ \t]*,[ \t]*\1)*[ \t]*\r?\n", re.IGNORECASE)
_INTERIM = re.compile(rb"HTTP/1\.[01] 1[0-9][0-9]")


class RepeatedLengthFilter:
    """Stands before the parser of one response.

    Lengths that differ reach the parser, which refuses them.
    """

    def __init__(self) -> None:
        self._line = b""
        self._length: bytes | None = None
        self._is_long_line = self._is_interim = self._is_body = False

    def feed(self, piece: bytes) -> bytes:
        """Returns what the parser gets.

        Holds back the start of a line until its end comes, or an empty piece ends the response.
        """
        if not piece:
            held = self._line
            self._line = b""
            return held
        passed = []
        start = 0
        while start < len(piece) and not self._is_body:
            end = piece.find(b"\n", start) + 1 or len(piece)
            self._line += piece[start:end]
            start = end
            is_whole = self._line.endswith(b"\n")
            if self._is_long_line or len(self._line) > MAX_LINE_BYTES:
                passed.append(self._line)
                self._line, self._is_long_line = b"", not is_whole
            elif is_whole:
                passed.append(self._filter(self._line))
                self._line = b""
        return b"".join((*passed, piece[start:]))

    def _filter(self, line: bytes) -> bytes:
        if line in (b"\n", b"\r\n"):
            self._is_body = not self._is_interim
            self._is_interim = False
            self._length = None
        elif _INTERIM.match(line):
            self._is_interim = True
        elif found := _LENGTHS.fullmatch(line):
            is_repeated = found[1] == self._length
            self._length = found[1]
            return b"" if is_repeated else b"Content-Length: %b\r\n" % found[1]
        return line
