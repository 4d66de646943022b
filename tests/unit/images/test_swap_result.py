"""What the end of a remake does to an image's renditions, case by case."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from common.domain.ids import uuid7
from common.domain.images.image_edit import ImageEdit, give_name, remove_name
from common.domain.images.key_state import Trashed
from common.domain.images.remake import request_content, request_remake, swap_result
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.processings.processing import parse
from common.errors import ImageTrashed, RemakePending
from gateway.images.remake_reservation import reserve
from tests.support.rows.builders import job, rendition_of, with_rendition
from tests.support.rows.image_stores import RESULT
from tests.support.worlds.world import RENDITIONS

NOW = datetime.now(UTC)
STEPS = {"A": "resize:10", "B": "resize:20", "C": "resize:30", "F": parse("redact:faces").canonical}
LETTERS = {steps: letter for letter, steps in STEPS.items()}


def image(jobs, **upload):
    """`A:xy B:` is a first job with the steps A and the names x and y, and a link's job with the steps B.

    x is the first name.
    """
    parts = [(STEPS[each[0]], each[2:]) for each in jobs.split()]
    first = job(
        processing=parts[0][0], names=dict(sorted((name, steps) for steps, names in parts for name in names)), **upload
    )
    further = [
        rendition_of(first, steps, asked_by=AskedBy.NAME if names else AskedBy.LINK) for steps, names in parts[1:]
    ]
    completed = [
        with_rendition(each, status=ImageStatus.COMPLETED, result=picture(each, "old")) for each in (first, *further)
    ]
    return ImageEdit(first.original, completed, first.priority, first.created_at, NOW)


def picture(of, sha256):
    return replace(RESULT, key=f"{of.id}/{of.fence}", sha256=sha256)


def request(edit, name, steps):
    request_remake(edit, name, rendition_of(edit.upload, STEPS[steps]), 10)
    return edit.queued


def swapped(edit, claimed, *, may_free=True):
    """Returns the jobs as `image` takes them, with a star for the new picture."""
    swap_result(edit, claimed, picture(claimed, "new"), (uuid7(), uuid7()), may_free=may_free)
    assert all(each.result.key.startswith(f"{each.id}/") for each in edit.renditions.values())
    assert all(
        each.is_first or (each.asked_by is AskedBy.NAME) == bool(edit.names_of(each))
        for each in edit.renditions.values()
    )
    return " ".join(
        f"{LETTERS[each.processing]}:{''.join(edit.names_of(each))}{'*' * (each.result.sha256 == 'new')}"
        for each in edit.renditions.values()
    )


CASES = {
    "same steps": ("A:xy", "y", "A", True, "A:xy*"),
    "in place": ("A:x B:y", "y", "C", True, "A:x C:y*"),
    "in place, and links keep the old picture": ("A:x", "x", "C", False, "C:x* A:"),
    "in place, and a name keeps the old picture": ("A:xy", "x", "C", True, "C:x* A:y"),
    "in the twin's place": ("A:x C:y", "x", "C", True, "C:xy*"),
    "in the twin's place, with its checked faces": ("A:x F:", "x", "F", True, "F:x"),
    "split off": ("A:x B:yz", "z", "C", True, "A:x B:y C:z*"),
    "join the twin": ("A:x B:y C:", "y", "C", True, "A:x C:y"),
    "join the twin, and links keep the old picture": ("A:x B:y C:", "y", "C", False, "A:x B: C:y"),
    "join the twin, and a name keeps the old picture": ("A:x B:yz C:", "y", "C", True, "A:x B:z C:y"),
    "the content follows a moved first name": ("A: B:x", "x", "C", True, "C:x* A:"),
    "the content follows it with the same steps": ("A:y B:x", "x", "B", True, "B:x* A:y"),
    "the content follows no other name": ("A:y B:x", "y", "B", True, "A: B:xy"),
}


@pytest.mark.parametrize(("before", "name", "steps", "may_free", "after"), CASES.values(), ids=CASES)
def test_cases(before, name, steps, may_free, after):
    edit = image(before)
    assert swapped(edit, request(edit, name, steps), may_free=may_free) == after


def test_the_fence_refuses_an_earlier_claim_of_the_same_steps():
    edit = image("A:x")
    earlier = request(edit, "x", "C")
    later = request(edit, "x", "C")
    assert (swapped(edit, earlier), swapped(edit, later)) == ("A:x", "C:x*")


def test_a_name_that_was_moved_during_its_remake_stays_there():
    edit = image("A:x B:y")
    claimed = request(edit, "x", "C")
    edit.set_name("x", STEPS["B"])
    assert swapped(edit, claimed) == "A: B:xy"


def test_the_content_waits_for_the_remake_of_another_name():
    edit = image("A:y B:x")
    request(edit, "y", "F")
    claimed = request(edit, "x", "C")
    with pytest.raises(RemakePending):
        swapped(edit, claimed)


def test_a_request_for_the_content_keeps_the_waiting_redaction_of_another_name():
    edit = image("A:y B:x")
    redaction = request(edit, "y", "F")
    with pytest.raises(RemakePending):
        request_content(edit, "x", redaction.priority)
    assert swapped(edit, redaction) == "A: B:x F:y*"


def test_an_image_in_the_trash_gets_no_remake():
    with pytest.raises(ImageTrashed):
        request(image("A:x", key_state=Trashed(None, NOW)), "x", "C")


@pytest.mark.parametrize("way", ["PUT", "removal"])
def test_a_later_request_cancels_the_names_remake(way):
    edit = image("A:x B:yz")
    request(edit, "y", "C")
    if way == "PUT":
        give_name(edit, "y", edit.named("y"), 10)
    else:
        remove_name(edit, "y", None)

    assert edit.named("z").remake is None


def test_a_picture_is_freed_only_if_it_is_the_one_that_was_checked():
    edit = image("A:x B:y")
    remove_name(edit, "y", STEPS["C"])

    assert edit.retired == []


@pytest.mark.parametrize(
    ("jobs", "pixels", "stays"), [("A:x B:y", 10**8, False), ("A:x B:y", 1, True), ("A:y B:x", 10**8, True)]
)
def test_only_a_picture_that_will_be_freed_makes_room(jobs, pixels, stays):
    edit = image(jobs)
    request(edit, "y", "C")
    reserve(
        edit,
        10**9,
        replace(
            RENDITIONS,
            limits=replace(RENDITIONS.limits, pixels=pixels, total_pixels=10**8, result_bytes=2 * RESULT.size_bytes),
        ),
    )

    assert (edit.more_bytes == 10**9) is stays
