"""An equal Content-Length is passed on once, however a response is split into pieces."""

import pytest

from common.adapters.web.repeated_length import RepeatedLengthFilter

LENGTH = b"Content-Length: 42\r\n"
REPEATED = b"content-length:42 , 42\r\nContent-Length: 42\n"
RESPONSE = b"HTTP/1.1 103 Early Hints\r\n%b\r\nHTTP/1.1 200 OK\r\nLink: " + b"a" * 251 + LENGTH + b"%b\r\n" + REPEATED


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_only_the_headers_change(size):
    response = RESPONSE % (REPEATED, REPEATED)
    length_filter = RepeatedLengthFilter()

    passed = [length_filter.feed(response[start : start + size]) for start in range(0, len(response), size)]

    assert b"".join(passed) == RESPONSE % (LENGTH, LENGTH)
