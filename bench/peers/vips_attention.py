"""Where libvips's `attention` cuts.

Takes a JSON file of [photo, width, height] lists, and prints a box for each as JSON.
"""

import json
import os
import sys
from pathlib import Path

os.environ["VIPS_CONCURRENCY"] = "1"

import pyvips

boxes = []
for photo, width, height in json.loads(Path(sys.argv[1]).read_text(encoding="utf-8")):
    cut = pyvips.Image.new_from_file(photo).smartcrop(width, height, interesting="attention")
    boxes.append([-cut.xoffset, -cut.yoffset, width - cut.xoffset, height - cut.yoffset])
print(json.dumps({"version": ".".join(str(pyvips.version(part)) for part in range(3)), "boxes": boxes}))
