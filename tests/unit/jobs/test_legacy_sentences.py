"""The sentences of release 1.31.0, as it wrote them."""

import pytest

from common.domain.images.legacy_sentences import problem_code, read_cause
from common.errors import Unreadable

DENIED = (
    "The object store can't find the original or a watermark. Workers keep trying for a while. Check the store's nodes."
)
UNREADABLE = "The image's file is unreadable in the object store. `image-processor verify` says how to restore it."
CAUSES = {
    "The object store was unavailable.": "outage",
    "The temporary folder was full.": "outage",
    DENIED: "missing-file",
    f"The watermark 1 can't be used. {UNREADABLE}": "unreadable-file",
    "The image's file is archived. Restore it with the object store's own tools.": "archived-file",
    "A worker lacks fonts, and leaves the picture to others. Tried by: kind-0123abcd": "passed-on",
    "A worker lacks a plugin, or is too old for swirl:3: unknown step.": "missing-ability",
    (
        "fill:face and redact:faces need models that the worker lacks. Run `image-processor models install` on it."
    ): "missing-ability",
    "It waits for another rendition of the image.": "other-rendition",
    "The worker was stopped while it processed the image.": "worker-lost",
    "An error in the program: KeyError.": "program-error",
    "The renderer crashed on this picture. Try it in another format.": "attempt-failed",
}


def test_each_stored_sentence_has_its_code():
    assert {sentence: read_cause(sentence).code for sentence in CAUSES} == CAUSES


@pytest.mark.parametrize(
    ("detail", "code"),
    [
        (UNREADABLE, "unreadable-file"),
        ("Too many uploads are under way, 3 of them yours; try again soon.", "overloaded"),
        ("The database is unavailable at the moment; try again in a few seconds.", None),
    ],
)
def test_a_503_gets_its_code(detail, code):
    assert problem_code(detail) == code


def test_the_sentence_for_an_unreadable_file_is_still_written():
    assert Unreadable("").detail == UNREADABLE
