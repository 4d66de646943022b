"""What a client says of a file for a direct upload."""

import hashlib

UPLOADS = "/api/v1/uploads"


def announcement(content: bytes, **options: object) -> dict[str, object]:
    sha256 = hashlib.sha256(content).hexdigest()
    return {"filename": "cat.jpg", "content_type": "image/jpeg", "size_bytes": len(content), "sha256": sha256} | options
