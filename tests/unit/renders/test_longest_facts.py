"""The longest facts of a file fit into the replies of a render process and of a worker."""

import json
from dataclasses import asdict, fields
from datetime import UTC, datetime

from common.adapters.render_calls.queue import PictureMessage, decode, encode
from common.domain.images.embedded import Embedded, Position
from common.domain.images.rendition import Rendered
from worker.pool.render_process import RESPONSE_BYTES
from worker.pool.responses import parse_response


def test_they_arrive_whole():
    text = "😀" * 6000
    texts = {each.name: text for each in fields(Embedded) if each.type is str}
    longest = Embedded(
        **texts | {"taken_at": "2024-05-01T06:03:22+02:00"},
        keywords=tuple(chr(0x1F300 + number) + text[: 16 if number < 200 else 15] for number in range(300)),
        position=Position(-100 / 3, -400 / 3),
    ).tidied()
    rendered = Rendered(
        content_type="image/jpeg",
        size_bytes=1 << 30,
        sha256="a" * 64,
        width=10_000,
        height=10_000,
        color="#123456",
        thumbhash="A" * 63 + "=",
        embedded=longest.as_read(with_position=True),
    )
    message = PictureMessage(rendered=rendered, made_at=datetime.now(UTC), seconds=1 / 3, cpu_seconds=1 / 3)

    line = json.dumps(asdict(rendered)).encode()
    assert len(line) < RESPONSE_BYTES
    assert parse_response(line) == rendered
    assert decode(encode(message)) == (message, b"")
