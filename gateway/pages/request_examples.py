"""Whole examples of JSON bodies, which /docs shows and sends.

Without one, Swagger UI fills in every field: random characters for a pattern, the least value for a number, and `true`
for a flag such as `trashed`. So every JSON body has an example here, and a test sends them all.

People send an example unchanged, also to a real service. So a change of many images is a dry run, or is for an account
or a source named `example`. Hosts end with `.example`, which nobody can register, so nothing is sent to a stranger.
"""

from typing import Any

# By the operation's id.
REQUEST_EXAMPLES: dict[str, dict[str, Any]] = {
    "upload_image": {"url": "https://shop.example/shoes/red.jpg", "processing": "resize:800|format:webp"},
    "patch_image": {"metadata": {"alt": "A red shoe"}},
    "make_rendition": {"processing": "resize:200x200:fill|format:webp"},
    "make_link": {"processing": "resize:800|format:webp"},
    "make_links": {"processing": "resize:800|format:webp", "keys": ["shoes/red.jpg"]},
    "issue_ticket": {"processing": "resize:800|format:webp", "expires_in": 900, "max_uploads": 1},
    "announce_upload": {
        "filename": "red.jpg",
        "content_type": "image/jpeg",
        "size_bytes": 250_000,
        "sha256": "0123456789abcdef" * 4,
    },
    # The sender types the id of a direct upload. No upload has this one.
    "add_without_original": {
        "filename": "red.jpg",
        "content_type": "image/jpeg",
        "size_bytes": 250_000,
        "sha256": "0123456789abcdef" * 4,
        "width": 1600,
        "height": 1200,
        "original_deleted_at": "2026-03-01T12:00:00Z",
        "processing": "resize:800",
        "renditions": {"web": "resize:800"},
        "pictures": {"resize:800": "00000000-0000-7000-8000-000000000000"},
    },
    "create_webhook": {"url": "https://shop.example/hooks/images", "types": ["image.completed", "image.failed"]},
    "change_webhook": {"enabled": True},
    "issue_archive": {"key_prefix": "shoes/"},
    "delete_images": {"key_prefix": "shoes/", "dry_run": True},
    "retry_failed_jobs": {"owner": "example", "code": "time-limit"},
    "cancel_jobs": {"owner": "example", "dry_run": True},
    # Null is the usual quota. Any number would stop the uploads of an account that has stored more.
    "patch_account": {"max_stored_bytes": None},
    "purge_pictures": {"key": "example/shoes/red.jpg"},
    "take_image_down": {"reason": "A court order"},
    "take_url_down": {"url": "/s/example/shoes/red.jpg", "reason": "A court order"},
}
