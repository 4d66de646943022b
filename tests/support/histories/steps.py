"""A history is a list of steps, made from a seed. It is plain data, and knows no port."""

from random import Random
from typing import Any, NamedTuple

OWNERS = ("alice", "bob")
KEYS = ("shop/red.jpg", "shop/old/red.jpg", "logo.png")
PROCESSINGS = ("resize:10", "resize:20", "resize:30", "resize:40|grayscale")
NAMES = ("default", "a", "b", "c")
TAGS = ("red", "Blue")
STATUSES = ("uploaded", "queued", "processing", "completed", "failed")


class Step(NamedTuple):
    """`call` names a method of the driver, and `arguments` has its parameters.

    An `image` or a `job` is a number, with which the driver picks one of those that there are by then.
    """

    call: str
    arguments: dict[str, Any]


def _labels(random):
    labels = {
        "tags": tuple(random.sample(TAGS, random.randint(0, 2))),
        "metadata": {"alt": random.choice(["A shoe", "A hat"])},
        "focus": random.choice([("0.25", "1"), ("0", "0.5"), None]),
    }
    return {name: value for name, value in labels.items() if random.random() < 0.25}


def _file(random):
    return {
        "owner": random.choices(OWNERS, [3, 1])[0],
        "content": random.choice("abcd"),
        "processings": random.sample(PROCESSINGS, random.choice([0, 0, 1, 1, 1, 2, 3])),
        "priority": random.choice(["high", "normal", "normal", "low"]),
    }


def _chance(share):
    return lambda random: random.random() < share


def _one_of(*values):
    return lambda random: random.choice(values)


def _pick(random):
    return random.randrange(1_000_000)


# How each parameter gets its value. Durations are in hours: a negative one has ended, so nobody waits for a clock.
VALUES = {
    "image": _pick,
    "job": _pick,
    "file": _file,
    "labels": _labels,
    "owner": _one_of(*OWNERS),
    "of_owner": _one_of(None, None, None, *OWNERS),
    "key": _one_of(*KEYS),
    "new_key": _one_of(None, KEYS[0], *KEYS),
    "idempotency": _one_of(*[None] * 9, ("k", "1"), ("k", "1"), ("k", "2"), ("l", "1")),
    "quota": _one_of(*[None] * 6, 4000, 12_000),
    "hours": _one_of(-1, 1),
    "lease": _one_of(-1, 1, 1),
    "age": _one_of(23, 25),
    "behind": _one_of(0, 0, 0, 0, 0, 1, -1),
    "limit": _one_of(1, 2, 3, 50),
    "name": _one_of(*NAMES),
    "processing": _one_of(*PROCESSINGS),
    "priority": _one_of("high", "normal", "low"),
    "status": _one_of(None, *STATUSES),
    "filters": lambda random: random.sample(range(12), random.randint(0, 2)),
    "found": _one_of("a", "b", "gone", "withheld"),
    "often": _chance(0.75),
    "flag": _chance(0.5),
    "rarely": _chance(0.2),
}

# Each call's weight and parameters.
CALLS = {
    "upload": (16, "file new_key labels often hours idempotency quota"),
    "fetch": (4, "file key often rarely"),
    "resolve_add": (1, "image file flag hours"),
    "age_keys": (0.5, "age"),
    "relabel": (3, "image of_owner labels rarely"),
    "move": (3, "image new_key flag"),
    "trash": (3, "image"),
    "restore": (3, "image"),
    "hide_file": (0.5, "image often"),
    "delete": (2.5, "image of_owner hours"),
    "empty_trash": (0.5, "limit"),
    "finish_deletions": (2, ""),
    "add_rendition": (7, "image name processing priority often hours quota"),
    "delete_name": (3, "image name often"),
    "retry_renditions": (1, "job quota"),
    "lend_placeholder": (1, "image flag"),
    "mark_published": (3, "job hours"),
    "mark_queued": (4, "job behind hours"),
    "take_due": (3, "limit hours rarely"),
    "take_waiting": (1, "limit hours"),
    "hurry": (2, "job limit"),
    "claim": (4, "job lease flag"),
    "claim_batch": (7, "job lease of_owner rarely flag"),
    "renew": (1, "job behind lease"),
    "complete": (7, "job behind flag"),
    "complete_batch": (1.5, "job behind"),
    "process_image": (9, "job"),
    "requeue": (3, "job behind hours flag"),
    "release": (1.5, "job hours flag"),
    "fail": (4, "job behind hours flag"),
    "finish": (1, "job behind"),
    "cancel": (1.5, "job limit"),
    "retry": (2, "job"),
    "revalidate": (2, "owner key found"),
    "purge_path": (0.7, "owner key"),
    "use_copy": (2, "image rarely flag"),
    "discard_copy": (0.7, "image"),
    "free_bytes": (0.7, "limit"),
    "list_images": (5, "image of_owner status filters key limit rarely"),
    "look_up": (2, "image owner key processing flag"),
    "list_jobs": (2, "job of_owner limit rarely"),
    "remake": (14, "image name processing priority rarely hours quota"),
    "free_rendition": (2, "image name often"),
    "repair": (3, "job flag rarely"),
    "hold": (3, "image flag"),
    "make_private": (2, "image flag"),
    "delete_original": (5, "image"),
    "restore_original": (1.5, "image quota often"),
    "erase": (0.15, "owner limit"),
}


def history(seed, length, favoured=()):
    """Each history favours some calls, which reaches states that an even mix rarely does."""
    random = Random(seed)
    weights = [
        weight * (6 if name in favoured else random.choice([0.3, 1, 1, 2])) for name, (weight, _) in CALLS.items()
    ]
    names = ["upload"] * 3 + random.choices(list(CALLS), weights, k=length - 3)
    return [Step(name, {each: VALUES[each](random) for each in CALLS[name][1].split()}) for name in names]
