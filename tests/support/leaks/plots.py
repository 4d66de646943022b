"""The kinds of seeds.

A leak takes three or four operations on one picture. So most seeds stay with one key, at which the origin has the same
file, and begin by closing it.
"""

from collections.abc import Mapping, Sequence
from random import Random
from typing import NamedTuple

from tests.support.leaks import imports, operations, withdrawals
from tests.support.leaks.operations import OPERATIONS, Operation, Steps, a_copy, an_image, put_steps, upload_as
from tests.support.leaks.scene import Scene


class Plot(NamedTuple):
    """A seed begins with one of the `openings`, and goes on with `length` of the weighted `operations`."""

    openings: Sequence[Operation]
    operations: Mapping[Operation, int]
    length: int
    key_count: int = 1
    extension: str = "png"


def _upload_origins_file(scene: Scene, steps: str | None, **edges: str | bool) -> Steps:
    return upload_as(scene, scene.keys[0], scene.origins_file, {"default": steps} if steps else {}, edges)


def upload_redacted(scene: Scene) -> Steps:
    return _upload_origins_file(scene, scene.redacting_steps())


def upload_outside_window(scene: Scene) -> Steps:
    return _upload_origins_file(scene, "resize:200", **scene.closing_edge())


def upload_and_close_window(scene: Scene) -> Steps:
    yield from _upload_origins_file(scene, "resize:200")
    yield from withdrawals.set_edges(scene, an_image(scene), scene.closing_edge())


def upload_private(scene: Scene) -> Steps:
    return _upload_origins_file(scene, "resize:200", private=True)


def upload_and_make_private(scene: Scene) -> Steps:
    yield from _upload_origins_file(scene, "resize:200")
    yield from withdrawals.make_private(scene)


def upload_and_redact(scene: Scene) -> Steps:
    yield from _upload_origins_file(scene, scene.rng.choice(["resize:200", None]))
    yield from put_steps(scene, an_image(scene), "default", scene.redacting_steps())


def upload_and_trash(scene: Scene) -> Steps:
    yield from _upload_origins_file(scene, "resize:200")
    yield from operations.trash(scene)


def replace_by_embargoed_photo(scene: Scene) -> Steps:
    yield from _upload_origins_file(scene, "resize:200")
    *_, other = scene.files.values()
    yield from upload_as(scene, scene.keys[0], other, {"default": "resize:200"}, scene.closing_edge(), replace=True)


def close_window_of_copy(scene: Scene) -> Steps:
    return withdrawals.set_edges(scene, a_copy(scene), scene.closing_edge())


def redact_copy(scene: Scene) -> Steps:
    return put_steps(scene, a_copy(scene), "default", scene.redacting_steps())


def give_origin_a_twin(scene: Scene) -> Steps:
    """The origin has the same file under a second name, at which the owner never uploads."""
    scene.put_at_origin(scene.key("twin"))
    return operations.upload(scene)


ONE_KEY = Plot(
    openings=[
        upload_redacted,
        upload_redacted,
        upload_outside_window,
        upload_and_close_window,
        upload_private,
        upload_and_make_private,
        withdrawals.set_privacy_of_copy,
        upload_and_redact,
        upload_and_trash,
        replace_by_embargoed_photo,
        close_window_of_copy,
        close_window_of_copy,
        redact_copy,
        imports.import_and_trash,
    ],
    operations=OPERATIONS,
    length=5,
)
SEVERAL_KEYS = Plot([give_origin_a_twin], OPERATIONS, length=9, key_count=3)
UNCHANGED_FILE = Plot(
    openings=[operations.upload_blacked_out, operations.upload],
    operations={
        operations.upload: 3,
        operations.upload_blacked_out: 1,
        operations.replace_by_same_photo: 1,
        operations.restore_earlier_version: 1,
        operations.move: 1,
        operations.trash: 2,
        operations.restore: 1,
        operations.delete: 2,
        operations.purge: 1,
        withdrawals.set_window: 2,
        withdrawals.make_private: 1,
        withdrawals.end_privacy: 1,
        withdrawals.take_down_by_id: 1,
        withdrawals.lift: 4,
    },
    length=6,
    extension="pdf",
)
ERASURE = Plot([withdrawals.take_down_and_erase_uploader], {}, length=0)


def plot_of(seed: int, rng: Random, *, can_add_accounts: bool) -> Plot:
    """An erasure takes seconds and has no random part, so only one seed in a hundred has one."""
    if seed % 100 == 6 and can_add_accounts:
        return ERASURE
    return rng.choices([ONE_KEY, SEVERAL_KEYS, UNCHANGED_FILE], [78, 12, 10])[0]
