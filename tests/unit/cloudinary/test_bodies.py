"""The forms in which an upload may come."""

import base64
import binascii
import json
import random
from urllib.parse import quote, urlencode

import httpx
import pytest

from gateway.cloudinary.routes import data_uri
from tests.support.api.fake_cloud import API, RED, cloud, refusal, signed
from tests.support.files.pictures import photo_png

UPLOAD = f"{API}/image/upload"
VISITOR = {"upload_preset": "visitors"}
LARGE = photo_png(1200, 900)


def uri(content):
    return "data:image/png;base64," + base64.b64encode(content).decode()


def form(fields):
    return {"files": [(name, (None, value)) for name, value in fields.items()]}


@pytest.mark.parametrize("content", [RED, LARGE], ids=["in memory", "on disk"])
@pytest.mark.parametrize(
    "body", [form, lambda fields: {"json": fields}, lambda fields: {"data": fields}], ids=["form", "json", "url"]
)
async def test_data_uri(body, content):
    async with cloud({"max_file_bytes": len(content), "max_upload_bytes": 1}) as shop:
        response = await shop.http.post(UPLOAD, **body({"file": uri(content)} | signed({"tags": "ü & +"})))
        assert response.json()["tags"] == ["ü & +"]
        assert list(shop.world.blobs.objects.values()) == [content]
        too_large = await shop.http.post(UPLOAD, **body(VISITOR | {"file": uri(content + b"more")}))
        assert refusal(too_large)[1].startswith("File size too large")


def test_data_uri_decodes_the_same_wherever_a_slice_ends(monkeypatch):
    dice = random.Random(1)
    spellings = [
        lambda text: text,
        lambda text: quote(text, safe=""),
        lambda text: json.dumps(text)[1:-1].replace("/", "\\/").replace("+", "\\u002B"),
        lambda text: text.replace("+", "-").rstrip("=\r\n"),
        lambda text: text.replace("+", "%2d").replace("/", "%5F"),
        lambda text: quote(text.replace("\n", " \t\f\v\r\n"), safe=""),
        lambda text: json.dumps(text.replace("\n", " \t\f\v\r\n"))[1:-1].replace(" ", "\\u0020"),
    ]
    for _ in range(500):
        monkeypatch.setattr(data_uri, "SLICE_BYTES", dice.randint(7, 40))
        content = dice.randbytes(dice.randint(0, 200))
        text = dice.choice(spellings)(
            "data:;base64," + dice.choice([base64.b64encode, base64.encodebytes])(content).decode()
        )
        assert b"".join(data_uri.decode(f"ab{text}cd".encode(), range(2, 2 + len(text)))) == content, text


async def test_lists_and_other_values_are_signed_as_the_sdks_do():
    async with cloud() as shop:
        fields = signed({"tags": "a,b", "overwrite": "true"})
        as_json = fields | {
            "tags": ["a", "b"],
            "overwrite": True,
            "timestamp": int(fields["timestamp"]),
            "folder": None,
        }
        assert (await shop.http.post(UPLOAD, json=as_json | {"file": uri(RED)})).json()["tags"] == ["a", "b"]
        fields["tags[]"] = fields.pop("tags").split(",")
        assert (await shop.post(fields, params={"api_key": fields["api_key"]})).json()["tags"] == ["a", "b"]


@pytest.mark.parametrize(
    "tags",
    [
        (None, "köln".encode("utf-8-sig")),
        (None, b"k=C3=B6ln", "text/plain", {"Content-Transfer-Encoding": "quoted-printable"}),
    ],
    ids=["byte order mark", "quoted-printable"],
)
async def test_a_field_is_read_as_its_part_declares(tags):
    async with cloud() as shop:
        fields = signed({"tags": "köln"})
        del fields["tags"]
        response = await shop.http.post(UPLOAD, data=fields, files={"tags": tags, "file": RED})
        assert response.json().get("tags") == ["köln"], response.text


@pytest.mark.parametrize("content", [RED, LARGE], ids=["in memory", "on disk"])
async def test_a_data_uri_may_be_quoted_printable(content):
    file = (
        None,
        binascii.b2a_qp(uri(content).encode()),
        "text/plain",
        {"Content-Transfer-Encoding": "quoted-printable"},
    )
    async with cloud({"max_file_bytes": len(content), "max_upload_bytes": 1}) as shop:
        response = await shop.http.post(UPLOAD, data=signed({}), files={"file": file})
        assert list(shop.world.blobs.objects.values()) == [content], response.text


MULTIPART, JSON = ({"Content-Type": each} for each in ("multipart/form-data; boundary=b", "application/json"))


@pytest.mark.parametrize(
    ("body", "says"),
    [
        (form(VISITOR), "Missing required parameter - file"),
        ({"data": VISITOR}, "Missing required parameter - file"),
        ({"data": VISITOR, "files": {"file": ("a.png", b"")}}, "Empty file"),
        ({"data": VISITOR, "files": [("file", RED), ("file", RED)]}, "several files"),
        ({"data": VISITOR, "files": {"file": bytes(100_001)}}, "File size too large"),
        ({"data": VISITOR, "files": {"image": RED}}, "in the field file"),
        (form(VISITOR | {"file": "undefined"}), "Invalid image file"),
        ({"json": VISITOR | {"file": "/etc/passwd"}}, "file: must be a file, a data URI, or an address"),
        (form(VISITOR | {"file": "data:image/svg+xml,<svg/>"}), "must be in base64"),
        (form(VISITOR | {"file": uri(RED).replace("iVBOR", "iV%2CBOR")}), "must be in base64"),
        (form({"tags": "a" * 70_000}), "The fields beside the file"),
        ({"json": {"tags": "a" * 70_000}}, "The fields beside the file"),
        (form({f"{'n' * 100}{number}": "a" for number in range(90)}), "The headers of the form's parts"),
        ({"content": urlencode({f"n{number}": "a" for number in range(301)})}, "300 fields"),
        ({"content": "tags=%FF"}, "UTF-8"),
        ({"files": {"tags": (None, b"k\xf6ln", "text/plain; charset=ISO-8859-1")}}, "UTF-8"),
        (form({"tags": "bonn".encode("utf-16-le")}), "UTF-8"),
        ({"content": '{"tags": "\\ud800"}', "headers": JSON}, "UTF-8"),
        ({"content": "[" * 50_000, "headers": JSON}, "JSON object"),
        ({"json": {"context": {"a": "b"}}}, "must be a text"),
        (
            {"content": "--b\r\nContent-Disposition: form-data; name=file\r\n\r\nabc", "headers": MULTIPART},
            "well-formed",
        ),
        ({"data": VISITOR, "files": {"file": RED}, "headers": {"Content-Range": "bytes 0-9/20"}}, "chunk_size=100000"),
        (
            {"data": VISITOR, "files": {"file": RED}, "headers": {"Content-Range": "bytes 0-9/100001"}},
            "File size too large",
        ),
        ({"data": VISITOR, "files": {"file": RED}, "headers": {"Content-Range": "bytes 10-19/20"}}, "chunk_size"),
    ],
)
async def test_bad_body(body, says):
    async with cloud({"max_file_bytes": 100_000, "max_upload_bytes": 1}) as shop:
        status, message = refusal(await shop.http.post(UPLOAD, **body))
        assert (status, says in message) == (400, True), message
        assert shop.gateway.limits.uploads.running == 0


@pytest.mark.slow
async def test_damaged_bodies_in_any_chunks_get_a_result_or_a_400():
    dice = random.Random(2)
    bodies = [
        {"data": VISITOR, "files": {"file": RED}},
        *({kind: VISITOR | {"file": uri(RED)}} for kind in ("json", "data")),
    ]

    async def in_chunks(content):
        while content:
            size = dice.randint(1, 60)
            yield content[:size]
            content = content[size:]

    async with cloud(upload_presets={"visitors": {"uploads_per_minute": 1000}}) as shop:
        for number in range(240):
            request = httpx.Request("POST", "http://gateway", **bodies[number % 3])
            content = bytearray(request.read())
            for _ in range(damage := dice.choice([0, 1, 3])):
                at = dice.randrange(len(content))
                content[at : at + dice.randint(0, 8)] = dice.randbytes(dice.randint(0, 3))
            headers = {"Content-Type": request.headers["Content-Type"]}
            response = await shop.http.post(UPLOAD, content=in_chunks(bytes(content)), headers=headers)
            assert response.status_code in ((200, 400) if damage else (200,)), (content, response.text)
