"""libvips with its defaults, without metadata.

Reads [SOURCE, TARGET, QUALITY] a line, and prints the encoder's CPU ms.
"""

import json
import os
import sys
import time

os.environ["VIPS_CONCURRENCY"] = "1"

import pyvips

pyvips.cache_set_max(0)
print(".".join(str(pyvips.version(part)) for part in range(3)), flush=True)
for source, target, quality in map(json.loads, sys.stdin):
    image = pyvips.Image.new_from_file(source, **({"n": -1} if source.endswith(".webp") else {})).copy_memory()
    began = time.process_time()
    image.write_to_file(target, keep=pyvips.ForeignKeep.NONE, **({"Q": quality} if quality else {}))
    print((time.process_time() - began) * 1000, flush=True)
