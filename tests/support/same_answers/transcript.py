"""Writes requests and responses down, without what differs from run to run."""

import json
import re
from hashlib import sha256

import httpx

HEADERS = ("Content-Type", "Content-Disposition", "ETag", "Location", "Cache-Control", "Cache-Tag")

_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_ACCIDENTS = {
    r"\d{4}-\d\d-\d\dT[\d:.]+(Z|\+00:00)": "TIME",
    r"localhost:\d+": "HOST",
    r"/(i|t)/[\w.~-]+": r"/\1/SECRET",
    r'"(next_cursor|cursor|request_id)": "[^"]+"': r'"\1": "SOME"',
    # A job has its worker's name only once that worker has reported it.
    r'"worker": (null|"[^"]+")': '"worker": "ANY"',
}


def _in_fixed_order(events: list[dict]) -> list[dict]:
    """Sorts one operation's events by image and type, because the jobs of an image end in any order."""

    def place(event: dict) -> tuple[str, str, str]:
        data = event["data"]
        return data.get("image_id") or data.get("id") or "", event["type"], data.get("name", "")

    return [event | {"id": "ANY"} for event in sorted(events, key=place)]


class Transcript:
    """Ids get numbers in the order in which they appear, so it still shows which of them are the same."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self._numbers: dict[str, int] = {}

    def note(self, text: str) -> None:
        for pattern, replacement in _ACCIDENTS.items():
            text = re.sub(pattern, replacement, text)
        self.lines.append(_ID.sub(self._numbered, text))

    def note_response(self, response: httpx.Response) -> None:
        headers = {name: response.headers[name] for name in HEADERS if name in response.headers}
        if "Cache-Tag" in headers:
            headers["Cache-Tag"] = sorted(headers["Cache-Tag"].split(","))
        self.note(f"  {response.status_code} {headers}")
        if "json" not in response.headers.get("Content-Type", ""):
            self.note(f"  {sha256(response.content).hexdigest()}")
            return
        body = response.json()
        items = body.pop("items", [])
        if response.url.path.endswith("/events"):
            items = _in_fixed_order(items)
        for part in (*items, body):
            self.note(f"  {json.dumps(part)}")

    def _numbered(self, match: re.Match[str]) -> str:
        return f"ID{self._numbers.setdefault(match[0], len(self._numbers))}"
