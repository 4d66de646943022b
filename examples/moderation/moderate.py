# ruff: noqa: T201 - a command prints
"""Issues tickets for visitors, and publishes the uploads that a classifier accepts.

An upload is private until it gets an image key. Its tag is the queue, so this program stores nothing itself."""

import argparse
import faulthandler
import io
import os
import pkgutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping

from PIL import Image, ImageSequence

from image_processor_client import ApiKey, Client, ImageProcessorError, Refused, Ticket
from image_processor_client import Image as Upload

# Takes an RGB picture, and returns a probability for each unwanted label.
Classifier = Callable[[Image.Image], Mapping[str, float]]

PENDING, ACCEPTED, REFUSED, REVIEW = "moderation:pending", "moderation:accepted", "moderation:refused", "moderation:review"
KEY_PREFIX = "visitors/"
ACCEPT_BELOW, REFUSE_FROM = 0.2, 0.8
SIDE_PIXELS = 224
MAX_ASPECT_RATIO = 3
MAX_ATTEMPTS = 3
MAX_SECONDS = 300
# Other files can hold more than a preview shows: an SVG's animation, a TIFF's pages, or an icon's sizes.
TYPES = {"image/jpeg", "image/png", "image/webp", "image/gif", "image/avif", "image/heic", "image/bmp", "application/pdf"}


def issue_ticket(service: Client) -> Ticket:
    """Never add steps, a key or `replace` here. Each of them publishes the upload unseen."""
    return service.create_ticket(processing="none", tags=[PENDING], pdf=True, video=True)


def is_undecided(upload: Upload) -> bool:
    """Whether nobody has tagged, published or trashed the upload."""
    states = {PENDING, ACCEPTED, REFUSED, REVIEW}.intersection(upload["tags"])
    return states == {PENDING} and not upload["key"] and not upload.get("purge_at")


def reason_for_review(upload: Upload) -> str | None:
    """Returns why the classifier can't judge this file, or None if it can."""
    if upload["content_type"] not in TYPES:
        return f"A preview may not show all of this {upload['content_type']} file."
    if upload.get("frames") is None:
        return "The number of frames is unknown."
    if upload["content_type"] == "application/pdf" and upload.get("pages") != 1:
        return "The PDF has several pages."
    shorter, longer = sorted((upload["width"], upload["height"]))
    if longer > MAX_ASPECT_RATIO * shorter:
        return "The picture is too long to be recognized as a square."
    return None


def views(preview: Image.Image) -> Iterator[Image.Image]:
    """Yields every frame. A transparent one also comes on white and on black, because each can hide a picture."""
    for frame in ImageSequence.Iterator(preview):
        picture = frame.convert("RGBA")
        yield picture.convert("RGB")
        if picture.getchannel("A").getextrema() != (255, 255):
            for colour in ("white", "black"):
                yield Image.alpha_composite(Image.new("RGBA", picture.size, colour), picture).convert("RGB")


def judge(service: Client, classify: Classifier, upload: Upload) -> tuple[str, str]:
    """Returns the upload's new tag, and the reason for it."""
    if reason := reason_for_review(upload):
        return REVIEW, reason
    # The service decodes the visitor's file in its sandbox. Unlike a crop, `stretch` keeps the edges.
    try:
        content = service.preview(upload["id"], f"resize:{SIDE_PIXELS}x{SIDE_PIXELS}:stretch|format:png")
    except Refused as error:
        if error.slug != "processing-failed":
            raise
        return REVIEW, "The service can't make a picture of this file."  # further attempts would only delay other uploads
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


def moderate(service: Client, classify: Classifier, image_id: str) -> None:
    """Decides on one upload. Raises Refused if a person changes it meanwhile, so that their decision stands."""
    upload, etag = service.get_with_etag(image_id)
    if not is_undecided(upload):
        return
    # The attempt is counted first, because a picture may crash this process.
    attempt = upload["metadata"].get("moderation_attempts", 0) + 1
    service.update(image_id, metadata={"moderation_attempts": attempt}, if_match=etag)
    upload, etag = service.get_with_etag(image_id)
    if not is_undecided(upload):
        return
    tag, reason = judge(service, classify, upload) if attempt <= MAX_ATTEMPTS else (REVIEW, f"{MAX_ATTEMPTS} attempts failed.")
    service.update(
        image_id,
        tags=[tag if old == PENDING else old for old in upload["tags"]],
        key=KEY_PREFIX + image_id if tag == ACCEPTED else None,
        metadata={"moderation": reason, "moderation_attempts": None},
        if_match=etag,
    )
    print(image_id, tag, reason, flush=True)


def moderate_pending(service: Client, classify: Classifier) -> bool:
    """Tries each pending upload once. Returns whether no attempt failed."""
    succeeded = True
    for upload in filter(is_undecided, service.images(tags=[PENDING], order="oldest")):
        faulthandler.dump_traceback_later(MAX_SECONDS, exit=True)  # also ends a classifier that hangs in native code
        # A classifier that fails on every picture ends the program here, before it uses up the uploads' attempts.
        worst_label(classify, Image.new("RGB", (SIDE_PIXELS, SIDE_PIXELS), "gray"))
        try:
            moderate(service, classify, upload["id"])
        except Exception as error:  # noqa: BLE001 - one picture must not block the others
            print(f"{upload['id']} wasn't decided: {error!r}", file=sys.stderr)
            succeeded = False
        faulthandler.cancel_dump_traceback_later()
    return succeeded


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["ticket", "watch", "once"], help="print a ticket, keep moderating, or do one round")
    parser.add_argument("--url", default="http://localhost:3000", help="the service's address")
    parser.add_argument("--classifier", default="classifier:classify", metavar="MODULE:FUNCTION")
    arguments = parser.parse_args()
    try:
        service = Client(arguments.url, ApiKey(os.environ.get("IMAGE_PROCESSOR_KEY", "")), max_attempts=3)
    except ValueError:
        parser.error("Set IMAGE_PROCESSOR_KEY to an API key that `image-processor keys add` printed.")
    if arguments.command == "ticket":
        print(issue_ticket(service)["url"])
        return
    classify = pkgutil.resolve_name(arguments.classifier)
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
