"""File names, as different clients write them into a form."""

import random

import httpx
import pytest

from gateway.http.filenames import sent_filename
from image_processor_client import AsyncClient
from tests.support.api.fake_cloud import API, RED, cloud, refusal, signed
from tests.support.api.gateway import ALICE, PICTURE, running
from tests.support.api.tickets import ticket

NOT_ENCODED = ("100% cotton.jpg", "a+b.jpg", "a%20b c.jpg", "a%20b%.jpg", "K%F6ln%20.jpg", "Köln%20.jpg")
HEADERS = {
    b'filename="Caf%C3%A9%20am%20Meer.jpg"': "Café am Meer.jpg",
    b'filename="K\xf6ln.jpg"': "K\ufffdln.jpg",
    'filename="Å写真à"'.encode(): "Å写真à",
    b"filename=\"=?utf-8?B?S8O2bG4uanBn?=\"; filename*=utf-8''K%C3%B6ln.jpg": "Köln.jpg",
    b'filename="=?utf-8?B?S8O2bG4uanBn?="': "Köln.jpg",
    b'filename="=?ISO-8859-1?Q?K=F6?= =?utf-8?q?ln.jpg?="': "Köln.jpg",
    b"FILENAME*=ISO-8859-1'de'K%F6ln.jpg; filename=Koln.jpg": "Köln.jpg",
    b"filename*=UTF-8''..%2Fa%0D%0A%00.jpg": "a.jpg",
    b"filename=a.jpg; filename*=utf-8''%FF": "a.jpg",
    b"filename=\"a; filename*=utf-8''b\"": "a; filename*=utf-8''b",
    b'filename="=?utf-8?B?A?="': "=?utf-8?B?A?=",
    b'filename="100%25.jpg"': "100%.jpg",
    b"filename=k%c3%b6ln+1.jpg": "köln+1.jpg",
    b'filename="%22a%22%20(1)%0A.jpg"': '"a" (1).jpg',
    b'filename="a%2520b%2522.jpg"': "a%20b%22.jpg",
    b'filename="..%2F..%5Ca%00%E2%80%AE.jpg"': "a.jpg",
    b"filename*=utf-8''a%2520b.jpg": "a%20b.jpg",
    **{f'filename="{name}"'.encode(): name for name in NOT_ENCODED},
}


@pytest.mark.parametrize(("sent", "name"), HEADERS.items())
async def test_the_name_that_is_kept(sent, name):
    body = b"--x\r\nContent-Disposition: form-data; name=image; %b\r\n\r\n%b\r\n--x--\r\n" % (sent, PICTURE)
    async with running() as world:
        response = await world.http.post(
            "/upload", content=body, headers=ALICE | {"Content-Type": "multipart/form-data; boundary=x"}
        )
    assert response.json().get("filename") == name


async def test_tickets_decode_a_name_too_but_cloudinary_keeps_it():
    async with cloud() as shop:
        by_ticket = await shop.world.http.post(await ticket(shop.world), files={"image": ("a%20b.jpg", PICTURE)})
        assert by_ticket.json()["filename"] == "a b.jpg"
        assert (await shop.upload(name="a%20b.png"))["original_filename"] == "a%20b"


async def test_a_name_that_is_not_utf8_cannot_become_a_public_id():
    async def upload(fields):
        request = httpx.Request("POST", "http://gateway", data=signed(fields), files={"file": ("K?ln.png", RED)})
        body = request.read().replace(b"K?ln", b"K\xf6ln")
        headers = {"Content-Type": request.headers["Content-Type"]}
        return await shop.http.post(f"{API}/image/upload", content=body, headers=headers)

    async with cloud() as shop:
        status, message = refusal(await upload({"use_filename": "true", "unique_filename": "false"}))
        assert (status, "UTF-8" in message) == (400, True)
        named = await upload({"use_filename": "true", "public_id": "cologne"})
        assert named.json()["original_filename"] == "K\ufffdln"


@pytest.mark.parametrize(
    "name", ["a%20b.jpg", "%22Köln%22 _=?.jpg", "%20" + "𠮷" * 252], ids=["space", "quotes", "longest"]
)
async def test_the_python_client_keeps_a_name_that_looks_encoded(name):
    async with running() as world:
        http = httpx.AsyncClient(transport=httpx.ASGITransport(world.app))
        async with AsyncClient("http://localhost", lambda: ALICE["Authorization"].split()[1], http=http) as client:
            assert (await client.upload(PICTURE, filename=name))["filename"] == name


def test_a_damaged_header_still_gives_a_name():
    dice = random.Random(1)
    for sent in map(bytearray, [*HEADERS] * 200):
        sent[dice.randrange(len(sent))] = dice.randrange(256)
        text = sent.decode("latin-1")
        assert isinstance(sent_filename(f"form-data; {text}", text.partition("=")[2].strip('"')), str)
