"""Random operations through the HTTP API, whose responses two versions of the code must share.

- `program.py` runs a version with a worker that waits for orders, and `service.py` starts it.
- `operations.py` has what the owner does, and `scene.py` what the owner reads after each operation.
- `transcript.py` writes the responses down, without what differs from run to run.
"""
