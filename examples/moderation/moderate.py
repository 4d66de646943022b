# ruff: noqa: T201 - a command prints
"""Issues tickets for visitors, and publishes the uploads that a person or a classifier accepts.

An upload is private until it gets an image key. Its tag is the queue, so this program stores nothing itself.
"""

import argparse
import faulthandler
import io
import os
import pkgutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from typing import cast

from PIL import Image, ImageSequence

from image_processor_client import ApiKey, Client, ImageProcessorError, Refused, Ticket
from image_processor_client import Image as Upload

# Takes an RGB picture, and returns a probability for each unwanted label.
Classifier = Callable[[Image.Image], Mapping[str, float]]

PENDING = "moderation:pending"
ACCEPTED = "moderation:accepted"
REFUSED = "moderation:refused"
REVIEW = "moderation:review"
STATES = {PENDING, ACCEPTED, REFUSED, REVIEW}
VERDICTS = {"accept": ACCEPTED, "refuse": REFUSED}
KEY_PREFIX = "visitors/"
WITHDRAWN_PREFIX = "refused/"  # no source shows this folder
ACCEPT_BELOW = 0.2
REFUSE_FROM = 0.8
SIDE_PIXELS = 224
MAX_ASPECT_RATIO = 3
MAX_ATTEMPTS = 3
MAX_SECONDS = 300
# Other files can hold more than a preview shows: an SVG's animation, a TIFF's pages, or an icon's sizes.
TYPES = {
    "image/jpeg",
    "image/png",
    "image/webp",
    "image/gif",
    "image/avif",
    "image/heic",
    "image/bmp",
    "application/pdf",
}


def issue_ticket(service: Client) -> Ticket:
    """Never add steps, a key or `replace` here.

    Each of them publishes the upload unseen.
    """
    return service.create_ticket(processing="none", tags=[PENDING], pdf=True, video=True)


def is_undecided(upload: Upload) -> bool:
    """Whether nobody has tagged, published or trashed the upload."""
    states = STATES.intersection(upload["tags"])
    return states == {PENDING} and not upload["key"] and not upload.get("purge_at")


def reason_for_review(upload: Upload) -> str | None:
    """Returns why the classifier can't judge this file, or None if it can."""
    if upload["content_type"] not in TYPES:
        return f"A preview may not show all of this {upload['content_type']} file."
    if upload["frames"] is None:
        return "The number of frames is unknown."
    if upload["content_type"] == "application/pdf" and upload["pages"] != 1:
        return "The PDF has several pages."
    shorter, longer = sorted((upload["width"], upload["height"]))
    if longer > MAX_ASPECT_RATIO * shorter:
        return "The picture is too long to be recognized as a square."
    return None


def views(preview: Image.Image) -> Iterator[Image.Image]:
    """Yields every frame.

    A transparent one also comes on white and on black, because each can hide a picture.
    """
    for frame in ImageSequence.Iterator(preview):
        picture = frame.convert("RGBA")
        yield picture.convert("RGB")
        if picture.getchannel("A").getextrema() != (255, 255):
            for colour in ("white", "black"):
                yield Image.alpha_composite(Image.new("RGBA", picture.size, colour), picture).convert("RGB")


def judge(service: Client, classify: Classifier | None, upload: Upload) -> tuple[str, str]:
    """Returns the upload's new tag, and the reason for it."""
    if classify is None:
        return REVIEW, "No classifier is chosen."
    if reason := reason_for_review(upload):
        return REVIEW, reason
    # The service decodes the visitor's file in its sandbox. Unlike a crop, `stretch` keeps the edges.
    try:
        content = service.preview(upload["id"], f"resize:{SIDE_PIXELS}x{SIDE_PIXELS}:stretch|format:png")
    except Refused as error:
        if error.slug != "processing-failed":
            raise
        # further attempts would only delay other uploads
        return REVIEW, "The service can't make a picture of this file."
    preview = Image.open(io.BytesIO(content), formats=["PNG"])
    score, label = max(worst_label(classify, view) for view in views(preview))
    reason = f"{label}: {score:.2f}"
    if score >= REFUSE_FROM:
        return REFUSED, reason
    if getattr(preview, "n_frames", 1) != upload["frames"]:
        return REVIEW, "The preview doesn't have all frames."
    return (ACCEPTED if score < ACCEPT_BELOW else REVIEW), reason


def worst_label(classify: Classifier, picture: Image.Image) -> tuple[float, str]:
    scores = classify(picture)
    if not scores or not all(0 <= score <= 1 for score in scores.values()):
        raise ValueError(f"The classifier must return labels with probabilities from 0 to 1, not {scores}.")
    return max((score, label) for label, score in scores.items())


def record_verdict(service: Client, upload: Upload, etag: str, tag: str, reason: str) -> None:
    """Tags the upload, and makes it public only if it is accepted.

    Raises Refused if it has changed since `etag`.
    """
    key = None  # leaves the image key as it is
    if tag == ACCEPTED:
        key = KEY_PREFIX + upload["id"]
    elif (upload["key"] or "").startswith(KEY_PREFIX):
        key = WITHDRAWN_PREFIX + upload["id"]
    other_tags = [each for each in upload["tags"] if each not in STATES]
    metadata = {"moderation": reason, "moderation_attempts": None}
    try:
        service.update(upload["id"], tags=[*other_tags, tag], key=key, metadata=metadata, if_match=etag)
    except Refused as error:
        if error.slug != "hidden-file":
            raise
        # Such a file can't be moved to any key, so only the trash withdraws it.
        tag = REFUSED
        reason = "An area was hidden in another upload of this file, so this one is in the trash."
        metadata["moderation"] = reason
        service.update(upload["id"], tags=[*other_tags, tag], trashed=True, metadata=metadata, if_match=etag)
    print(upload["id"], tag, reason, flush=True)


def moderate(service: Client, classify: Classifier | None, image_id: str) -> None:
    """Decides on one upload.

    Raises Refused if a person changes it meanwhile, so that their decision stands.
    """
    upload, etag = service.get_with_etag(image_id)
    if not is_undecided(upload):
        return
    # The attempt is counted first, because a picture may crash this process.
    attempt = upload["metadata"].get("moderation_attempts", 0) + 1
    service.update(image_id, metadata={"moderation_attempts": attempt}, if_match=etag)
    upload, etag = service.get_with_etag(image_id)
    if not is_undecided(upload):
        return
    tag, reason = (
        judge(service, classify, upload) if attempt <= MAX_ATTEMPTS else (REVIEW, f"{MAX_ATTEMPTS} attempts failed.")
    )
    record_verdict(service, upload, etag, tag, reason)


def moderate_pending(service: Client, classify: Classifier | None) -> bool:
    """Tries each pending upload once.

    Returns whether no attempt failed.
    """
    succeeded = True
    for upload in filter(is_undecided, service.images(tags=[PENDING], order="oldest")):
        faulthandler.dump_traceback_later(MAX_SECONDS, exit=True)  # also ends a classifier that hangs in native code
        if classify is not None:
            # A classifier that fails on every picture ends the program here, before it uses up the uploads' attempts.
            worst_label(classify, Image.new("RGB", (SIDE_PIXELS, SIDE_PIXELS), "gray"))
        try:
            moderate(service, classify, upload["id"])
        except Exception as error:  # noqa: BLE001 - one picture must not block the others
            print(f"{upload['id']} wasn't decided: {error!r}", file=sys.stderr)
            succeeded = False
        faulthandler.cancel_dump_traceback_later()
    return succeeded


def warning_for_person(upload: Upload) -> str | None:
    """Returns what a person may have missed on the page, or None for a file with one still picture."""
    if upload["content_type"].startswith("video/"):
        return "This is a video, and the page shows only one frame."
    if (upload["pages"] or 1) > 1:
        return f"This document has {upload['pages']} pages, and the page shows only the first."
    if (upload["frames"] or 1) > 1:
        return f"This file has {upload['frames']} frames, and the page may not show them all."
    count = upload["pages"] if upload["content_type"] == "application/pdf" else upload["frames"]
    if count is None or upload["content_type"] not in TYPES:
        return f"This {upload['content_type']} file may have pages or frames that the page doesn't show."
    return None


def confirm(question: str) -> bool:
    """Asks on the terminal.

    No answer means no.
    """
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def differs_only_in_placeholder(before: Upload, after: Upload) -> bool:
    """The service adds a placeholder some time after a visitor has seen the picture, which changes the ETag."""
    return before != after and {**before, "placeholder": after["placeholder"]} == after


def decide_as_person(service: Client, image_id: str, tag: str) -> None:
    """Records a person's verdict, which replaces any earlier one."""
    upload, etag = service.get_with_etag(image_id)
    # After `hide` or a replacement, the public URL with this id shows another image.
    for holder in service.images(key=KEY_PREFIX + upload["id"]):
        if holder["id"] != upload["id"]:
            sys.exit(
                f"Nothing was changed. The URL of {image_id} now shows the image {holder['id']}, "
                "so decide about that one."
            )
    if upload.get("purge_at"):
        sys.exit(f"{image_id} is in the trash. Restore it on the page before you decide.")
    warning = warning_for_person(upload) if tag == ACCEPTED else None
    if warning and not confirm(f"{warning} Download the original to see all of it.\nPublish the whole file?"):
        sys.exit("Nothing was changed.")
    while True:
        try:
            record_verdict(service, upload, etag, tag, "A person decided.")
            return
        except Refused as error:
            if error.slug != "precondition-failed":
                raise
            seen = upload
            upload, etag = service.get_with_etag(image_id)
            if not differs_only_in_placeholder(seen, upload):
                raise


def load_classifier(name: str | None) -> Classifier | None:
    """Returns the chosen classifier.

    A model that was only fetched isn't a choice, because it would accept nudity.
    """
    if name:
        return cast(Classifier, pkgutil.resolve_name(name))
    if os.environ.get("MODERATION_MODEL"):
        return load_classifier("classifier:classify")
    print(
        "Every picture goes to a person. To use a classifier, set MODERATION_MODEL or pass --classifier.",
        file=sys.stderr,
    )
    return None


def parse_arguments(parser: argparse.ArgumentParser) -> argparse.Namespace:
    commands = ["ticket", "watch", "once", *VERDICTS]
    parser.add_argument(
        "command", choices=commands, help="print a ticket, keep moderating, do one round, or decide as a person"
    )
    parser.add_argument("id", nargs="?", help="the image to accept or refuse")
    parser.add_argument("--url", default="http://localhost:3000", help="the service's address")
    parser.add_argument(
        "--classifier", metavar="MODULE:FUNCTION", help="default: the model in MODERATION_MODEL, else a person"
    )
    arguments = parser.parse_intermixed_args()
    if arguments.command in VERDICTS and not arguments.id:
        parser.error(f"Give the id of the image to {arguments.command}.")
    if arguments.command not in VERDICTS and arguments.id:
        parser.error(f"`{arguments.command}` takes no id.")
    return arguments


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    arguments = parse_arguments(parser)
    try:
        service = Client(arguments.url, ApiKey(os.environ.get("IMAGE_PROCESSOR_KEY", "")), max_attempts=3)
    except ValueError:
        parser.error("Set IMAGE_PROCESSOR_KEY to an API key that `image-processor keys add` printed.")
    if arguments.command == "ticket":
        print(issue_ticket(service)["url"])
        return
    if arguments.command in VERDICTS:
        decide_as_person(service, arguments.id, VERDICTS[arguments.command])
        return
    classify = load_classifier(arguments.classifier)
    if arguments.command == "once":
        sys.exit(0 if moderate_pending(service, classify) else 1)
    while True:
        time.sleep(1 if moderate_pending(service, classify) else 10)


if __name__ == "__main__":
    try:
        main()
    except ImageProcessorError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
