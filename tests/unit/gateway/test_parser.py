import h11
import pytest

from common.errors import BadRequest
from gateway.server import _Parser

HEAD = b"POST / HTTP/1.1\r\nHost: a\r\n"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"
# Unguarded, h11 needs hours for these, and the test runs into pytest's time limit.
BLANKS = b" " * 1_000_000
MALFORMED = {
    **{f"header with {byte}": HEAD + b"X:" + BLANKS + bytes([byte]) + b"a\r\n\r\n" for byte in b"\0\v\f\r"},
    "folded header": HEAD + b"X:" + b"\r\n " * 200_000 + b"\0\r\n\r\n",
    "trailer": CHUNKED + b"0\r\nX:" + BLANKS + b"\0\r\n\r\n",
    "chunk extension": CHUNKED + b"1;" + BLANKS + b"\n\r\n",
}


@pytest.mark.parametrize("case", MALFORMED)
def test_a_malformed_line_of_blanks_is_refused_without_backtracking(case):
    refusals = []
    parser = _Parser(refusals.append)
    parser.receive_data(MALFORMED[case])
    while parser.next_event() is not h11.NEED_DATA:
        pass
    assert [type(refusal) for refusal in refusals] == [BadRequest]
