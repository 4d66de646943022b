"""What holds after each step of every history, and how two runs of a history are compared."""

from itertools import pairwise


def check_versions(observations):
    """A version never goes back, and never repeats for another state. ETags and caches rely on that."""
    last = {}
    for number, seen in enumerate(observations):
        for image_id, image in seen["images"].items():
            version = seen["versions"][image_id]
            old_version, old = last.get(image_id, (version, image))
            assert version >= old_version, f"step {number}: the version of {image_id} went back"
            # Only the source reads the state of its copy.
            changes = differences(old | {"copy": None}, image | {"copy": None})
            assert version > old_version or not changes, f"step {number}: {image_id} kept its version: {changes}"
            last[image_id] = version, image


def check_fences(observations):
    last = {}
    for number, seen in enumerate(observations):
        for job_id, job in seen["jobs"].items():
            assert job["fence"] >= last.get(job_id, 0), f"step {number}: the fence of {job_id} went back"
            last[job_id] = job["fence"]


def check_remakes(observations):
    """A remake begins without the errors of earlier attempts, and waits for a worker."""
    for number, seen in enumerate(observations):
        if isinstance(seen["answer"], dict) and (job := seen["jobs"].get(seen["answer"].get("queued"))):
            found = [job[name] for name in ("attempts", "first_error", "last_error", "cause_code")]
            assert found == [0, None, None, None], f"step {number}: {job}"
            assert job["lane"] in seen["next_lanes"], f"step {number}: {job} has no turn"


def check_events(observations):
    """An image has an event exactly when it becomes final or is deleted. The trash invalidates it."""
    before = {}
    for number, seen in enumerate(observations):
        after = seen["images"]
        events = [(kind, image_id) for kind, image_id, *_ in seen["events"]]
        for image_id in before.keys() | after.keys():
            old, new = before.get(image_id), after.get(image_id)
            kinds = [kind for kind, of_image in events if of_image == image_id]
            where = f"step {number}: {image_id} has {kinds}"
            assert kinds.count("image_deleted") == (new is None), where
            if new is None:
                continue
            for status in ("completed", "failed"):
                has_ended = new["status"] == status and (old is None or old["status"] != status)
                assert kinds.count(f"image_{status}") == has_ended, where
            if old and old["trashed_at"] != new["trashed_at"]:
                assert "image_invalidated" in kinds, where
        before = after


def check_holds(observations):
    """No held file is ever missing, and only its end takes a hold away. A replacement arrives without one."""
    before = {}
    for number, seen in enumerate(observations):
        for image_id, image in seen["images"].items():
            assert image_id in before or not image["hold"], f"step {number}: {image_id} has inherited a hold"
        for image_id, old in before.items():
            if not old["hold"]:
                continue
            new = seen["images"].get(image_id)
            assert new, f"step {number}: the held {image_id} is gone"
            assert new["hold"] or seen["call"] == "hold", f"step {number}: {image_id} has lost its hold"
            if not old["original_deleted_at"]:
                is_kept = not new["original_deleted_at"] and f"RAW/{image_id}" not in seen["removed"]
                assert is_kept, f"step {number}: the held {image_id} has lost its original"
        before = seen["images"]


def check_only_copies(observations):
    """A finished picture of an image without its original is never freed."""
    for number, (before, seen) in enumerate(pairwise(observations), start=1):
        for job_id, job in before["jobs"].items():
            image_id = job["image_id"]
            if job["result"] and before["images"][image_id]["original_deleted_at"] and image_id in seen["images"]:
                where = f"step {number}: {job_id} of {image_id}"
                assert seen["jobs"].get(job_id, {}).get("result") == job["result"], f"{where} is freed"
                assert f"PROCESSED/{job['result']['key']}" not in seen["removed"], f"{where} has lost its file"


def check_quotas(observations):
    """The quota equals what is stored."""
    for number, seen in enumerate(observations):
        assert [each["stored_bytes"] for each in seen["usage"]] == seen["stored_bytes"], f"step {number}"


def check_promises(observations):
    check_holds(observations)
    check_only_copies(observations)
    check_quotas(observations)
    check_versions(observations)
    check_fences(observations)
    check_remakes(observations)
    if "events" in observations[0]:
        check_events(observations)


def check_same(steps, expected, found):
    """Compares all that `expected` has, except the versions. Each store may count those in its own way."""
    for number, (step, one, other) in enumerate(zip(steps, expected, found, strict=True)):
        parts = [name for name in one if name != "versions"]
        changes = [line for name in parts for line in differences(one[name], other[name], name)]
        assert not changes, "\n".join([f"step {number}: {step}", *changes[:12]])


def differences(one, other, path=""):
    if one == other:
        return []
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        one, other = dict(enumerate(one)), dict(enumerate(other))
    if isinstance(one, dict) and isinstance(other, dict):
        return [
            line
            for name in one | other
            for line in differences(one.get(name, "absent"), other.get(name, "absent"), f"{path}.{name}")
        ]
    return [f"{path}: {one!r:.400} != {other!r:.400}"]
