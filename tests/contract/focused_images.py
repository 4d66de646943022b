"""Images with crops that follow their focus."""

from datetime import UTC, datetime
from decimal import Decimal

from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.focus_followers import Room
from common.domain.images.image import Image, Priority, Upload
from common.domain.images.key_state import holding
from common.domain.processings.processing import parse
from tests.support.rows.store_image import store_image
from tests.support.worlds.world import ALICE, STALE

SQUARE = "resize:10x10:fill:focus"
STRIP = "resize:20x5:fill:focus"
MIDDLE = "resize:10x10:fill"


def at(steps, point):
    return parse(steps.replace("focus", point or "center")).canonical


async def uploaded(shelf, key=None, **asked):
    file = shelf.upload
    names = {name: at(steps, None) for name, steps in asked.items()}
    facts = ("filename", "content_type", "size_bytes", "sha256", "width", "height", "request_id")
    upload = Upload(
        id=uuid7(),
        owner=ALICE.subject,
        names=names,
        followers={name: steps for name, steps in asked.items() if "focus" in steps},
        key_state=holding(key),
        **{name: getattr(file, name) for name in facts},
    )
    image = Image.new(upload, dict.fromkeys(names.values(), 0), Priority.NORMAL, datetime.now(UTC))
    return await store_image(shelf.ports, image, file.path, STALE, asks_to_replace=bool(key))


async def focus(shelf, image, point, room=None):
    labels = {"focus": point and tuple(map(Decimal, point.split("x")))}
    return await shelf.images.change(image.id, None, Change(labels=labels, room=room or Room()))
