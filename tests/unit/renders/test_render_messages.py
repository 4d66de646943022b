"""Gateways and workers of this release and of 2.1.0 read each other's render calls."""

import json
from dataclasses import replace

import pytest

from common.adapters.render_calls.queue import Outage, RenderMessage, decode, encode
from common.domain.jobs.job import Lane
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.domain.sources.optimizations import Optimizations

MESSAGE = RenderMessage(
    account=Lane("ann"),
    original=None,
    processing="flip",
    large_key="large",
    marks=(),
    options=DEFAULT_OPTIONS,
    request_id="r1",
    traceparent=None,
)
# What 2.1.0 writes for that message. It reads the same fields, and ignores others.
RELEASED = {
    "account": ["ann", False, False],
    "original": None,
    "processing": "flip",
    "large_key": "large",
    "marks": [],
    "is_quick": False,
    "cpu_seconds": None,
    "leeway": 0,
    "keeps_credit": False,
    "reads_embedded": False,
    "request_id": "r1",
    "traceparent": None,
}
EACH_OPTION = pytest.mark.parametrize(
    ("options", "fields"),
    [
        (DEFAULT_OPTIONS, {}),
        (RenderOptions(is_quick=True), {"is_quick": True}),
        (RenderOptions(cpu_seconds=1.5), {"cpu_seconds": 1.5}),
        (RenderOptions(optimizations=Optimizations.ORIGINAL | Optimizations.PNG), {"leeway": 9}),
        (RenderOptions(keeps_credit=True), {"keeps_credit": True}),
        (RenderOptions(reads_embedded=True), {"reads_embedded": True}),
    ],
)


def read(fields):
    return decode(json.dumps(fields).encode() + b"\nfile")


@EACH_OPTION
def test_a_released_worker_finds_each_of_its_fields(options, fields):
    head, file = encode(replace(MESSAGE, options=options), b"file").split(b"\n")
    written = json.loads(head)

    assert {name: written[name] for name in RELEASED} == RELEASED | fields
    assert file == b"file"


@EACH_OPTION
def test_a_released_gateways_options_are_read(options, fields):
    assert read(RELEASED | fields) == (replace(MESSAGE, options=options), b"file")


def test_missing_options_get_their_defaults():
    earlier = {name: RELEASED[name] for name in RELEASED.keys() - {"leeway", "keeps_credit", "reads_embedded"}}

    assert read(earlier) == (MESSAGE, b"file")


def test_a_later_releases_options_are_ignored():
    message, _ = read(RELEASED | {"leeway": 1024 + 1, "is_shiny": True})

    assert message.options == RenderOptions(optimizations=Optimizations.ORIGINAL)


@pytest.mark.parametrize("fields", [RELEASED | {"leeway": "much"}, RELEASED | {"is_quick": []}, [], None])
def test_an_unreadable_message_is_an_outage(fields):
    assert isinstance(read(fields)[0], Outage)
