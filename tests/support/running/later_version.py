"""A later version of the program, whose messages this version can't read.

Takes the arguments of `image-processor`.
"""

import json
import sys
from pathlib import Path
from typing import Any

from cli.main import main
from common.adapters.rabbitmq import queue
from common.domain.jobs.message import JobMessage, decode
from worker import consume

# -P keeps this folder out of the import path, as it has a module named gateway.
LATER_PROGRAM = (sys.executable, "-P", str(Path(__file__)))


def encode_later(job: JobMessage) -> bytes:
    return json.dumps({"v": 2, "picture": str(job.job_id)}).encode()


def decode_later(body: bytes, *arguments: Any) -> JobMessage:
    return decode(body.replace(b'"picture"', b'"image_id"'), *arguments)


if __name__ == "__main__":
    vars(queue)["encode"] = encode_later
    vars(consume)["decode"] = decode_later
    main()
