# ruff: noqa: T201 - a command prints
"""Reads each document's pages with Tesseract, and writes their text to FOLDER/IMAGE_ID/0001.txt and so on.

You can stop or kill it at any time. It goes on where it was, and loses no page.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path

from image_processor_client import Client, Refused
from image_processor_client.resources import Page

RENDITION = "ocr"
# If a page has failed, the other pages are still made.
EVENT_TYPES = ["image.completed", "image.failed"]


def follow_events(service: Client, folder: Path) -> None:
    """Reads documents as they are finished, without end."""
    position_file = folder / "position"
    if not position_file.exists():
        # The position comes before the list, so that no document can finish unseen between them.
        position = service.events_page(types=EVENT_TYPES)["next"]
        for image in service.images(order="oldest"):
            read_document(service, image["id"], folder)
        write_safely(position_file, position.encode())

    try:
        for event in service.events(after=position_file.read_text(), types=EVENT_TYPES):
            read_document(service, event["data"]["id"], folder)
            # The position moves only after the work is done. After a crash, the same event comes again.
            write_safely(position_file, event["id"].encode())
    except Refused as error:
        if error.slug != "events-expired":
            raise
        position_file.unlink()
        follow_events(service, folder)


def read_document(service: Client, image_id: str, folder: Path) -> None:
    """Writes the text of each finished page that has none yet, so it is harmless to call this twice."""
    try:
        for page in pages_of(service, image_id):
            text_file = folder / image_id / f"{page['page']:04}.txt"
            if page["error"]:
                print(f"{image_id}, page {page['page']}: {page['error']['detail']}", file=sys.stderr)
            elif page["result"] and not text_file.exists():
                write_safely(text_file, recognize(service.download(image_id, page["name"])))
                print(text_file, flush=True)
    except Refused as error:
        if error.slug != "not-found":  # The image may have been deleted since its event.
            raise


def pages_of(service: Client, image_id: str) -> list[Page]:
    """Returns no pages for an image that was uploaded without the rendition."""
    try:
        return service.pages(image_id, RENDITION)
    except ValueError as error:
        print(f"{image_id}: {error}", file=sys.stderr)
        return []


def recognize(picture: bytes) -> bytes:
    """Returns a picture's text in UTF-8."""
    command = ["tesseract", "stdin", "stdout"]
    return subprocess.run(command, input=picture, stdout=subprocess.PIPE, check=True).stdout  # noqa: S603 - no input


def write_safely(path: Path, content: bytes) -> None:
    """Writes a file, so that a crash leaves either all of it or none."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_suffix(".part")
    with unfinished.open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    unfinished.replace(path)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Put an API key into IMAGE_PROCESSOR_KEY.")
    parser.add_argument("folder", type=Path, help="where the texts and the position among the events are kept")
    parser.add_argument("--url", default="http://localhost:3000", help="the service's address")
    arguments = parser.parse_args()
    with Client(arguments.url, None) as service:
        follow_events(service, arguments.folder)


if __name__ == "__main__":
    main()
