"""The queue message: what is written can be read, and what cannot be read says why."""

import json
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from common.domain.jobs.message import JobMessage, decode, encode, read_traceparent
from common.errors import UnreadableMessage

ID = UUID("01936c2e-0000-7000-8000-000000000000")


def test_the_body_names_the_image() -> None:
    assert json.loads(encode(JobMessage(job_id=ID, request_id="r"))) == {"image_id": str(ID)}
    for job in (JobMessage(job_id=ID, request_id="r"), JobMessage(job_id=ID, request_id="r", is_quarantined=True)):
        assert decode(encode(job), "r") == job


@pytest.mark.parametrize("value", [None, "", "00-a-b-01", "é\n", 7, b"00-a-b-01", ["00-a-b-01"]])
def test_a_traceparent_that_anybody_wrote_is_read_if_it_is_text(value: object) -> None:
    assert read_traceparent({"traceparent": value}) == (value if isinstance(value, str) and value else None)


def test_a_message_of_a_later_version_can_be_read_if_it_names_an_image() -> None:
    assert decode(json.dumps({"v": 2, "image_id": str(ID), "more": [1]}).encode(), None).job_id == ID


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"\xff\xfe",
        b"[]",
        b"null",
        b"7",
        b'{"v": 1}',
        b'{"v": 1, "image_id": "x"}',
        b'{"v": 1, "image_id": 7}',
        b"[" * 100_000,
    ],
)
def test_a_message_that_names_no_image_is_unreadable(body: bytes) -> None:
    with pytest.raises(UnreadableMessage):
        decode(body, None)


@given(st.binary(max_size=200))
def test_no_body_that_cannot_be_read_raises_anything_else(body: bytes) -> None:
    with pytest.raises(UnreadableMessage):
        decode(body, None)
